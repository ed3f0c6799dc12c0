package whole

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/virtual"
)

// editStore stops a node, and commits a batch to its store.
func (s *site) editStore(edit func(*storage.Store, *storage.Batch)) {
	s.t.Helper()
	s.stop()
	store, err := storage.OpenPebble(datadir.Store(s.DataDir), storage.Options{})
	if err != nil {
		s.t.Fatal(err)
	}
	b := storage.NewBatch()
	edit(store, b)
	if err := errors.Join(store.Commit(b, true), store.Close()); err != nil {
		s.t.Fatal(err)
	}
}

func registerOf(key string) string { return keyvalue.Key("default", key).Encode() }

func TestOneReadFetchesAllMissingValues(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		sites := w.cluster("ap1", "eu1", "us1")
		keys := []string{"read", "unread"}
		for _, key := range keys {
			sites[2].must("PUT /v1/kv/"+key+"?replicas=all", document)
		}
		for _, s := range sites[:2] { // so the first peer in turn cannot help
			s.editStore(func(_ *storage.Store, b *storage.Batch) {
				for _, key := range keys {
					b.DeleteLargeValue(registerOf(key))
				}
			})
			s.start()
		}
		w.meet(sites...)
		if sites[0].succeeds("GET /v1/kv/read", "") {
			t.Fatal("the value is not missing")
		}
		pass(2 * time.Minute)
		sites[0].stop()
		sites[0].start()
		for _, key := range keys {
			if got := sites[0].must("GET /v1/kv/"+key, ""); got != document {
				t.Errorf("%s has %d bytes", key, len(got))
			}
		}
	})
}

func TestANodeWhoseMergesKeepFailingIsDegraded(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		sites := newWorld(t, 0).cluster("us1", "us2")
		healthy, damaged := sites[0], sites[1]
		healthy.must("PUT /v1/kv/first?replicas=all", "1")
		damaged.stop()
		healthy.must("PUT /v1/kv/k", document)
		var reg crdt.Register
		healthy.editStore(func(store *storage.Store, _ *storage.Batch) { reg, _, _ = store.Register(registerOf("k")) })
		damaged.editStore(func(_ *storage.Store, b *storage.Batch) {
			reg.Value = reg.Value[1:] // no peer can complete a head with a wrong size
			b.PutRegister(registerOf("k"), reg)
			b.DeleteLargeValue(registerOf("k"))
		})
		healthy.start()
		damaged.start()
		within(t, time.Minute, "the status reports the merges", func() bool { return strings.Contains(damaged.problem("delay"), "cannot merge") })
		healthy.must("PUT /v1/kv/k", "2")
		within(t, 30*time.Second, "the report ends", func() bool { return damaged.problem("delay") == "" })
		damaged.must("GET /v1/kv/k", "")
	})
}

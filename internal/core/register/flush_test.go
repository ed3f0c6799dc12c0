package register_test

import (
	"fmt"
	"maps"
	"testing"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/storage"
	. "github.com/openclaw/clawd/test/replicatest"
)

func TestAWriteDuringAFlushLeavesOneIndexEntry(t *testing.T) {
	for _, fails := range []bool{false, true} {
		t.Run(fmt.Sprint("the flush fails: ", fails), func(t *testing.T) {
			w := NewWorld(t, 2, PerHour(1))
			for _, h := range w.Nodes {
				h.Configure(func(o *replica.Options) { o.CachedBytes = 1 << 20 })
			}
			a := w.Nodes[0]
			a.Put("k", "first")
			w.Settle()
			a.Put("k", "second")
			flush := a.Peers.BeginFlush(w.Now)
			a.Put("k", "third")
			err := storage.ErrFull
			if !fails {
				err = a.Node.Store.Commit(flush.Batch, true)
			}
			a.Peers.EndFlush(flush, w.Now, err)
			w.Settle()
			w.ExpectKV("k", "third")
			for i, h := range w.Nodes {
				if n := indexEntries(t, h, a.Node.Run, "k"); n != 1 {
					t.Errorf("node %d has %d index entries of the key", i, n)
				}
			}
		})
	}
}

// Watchers learn of a new value from the flush that stores it.
func TestAValueThatIsRepeatedDuringAFailedFlushStillCountsAsChanged(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1))
	a := w.Nodes[0]
	w.Settle()
	a.Put("k", "new")
	key := keyvalue.Key("default", "k").Encode()
	failed := a.Peers.BeginFlush(w.Now)
	tx := a.Node.Begin(w.Now)
	a.Registers.Republish(tx, key, a.Node.Run)
	tx.End()
	a.Peers.EndFlush(failed, w.Now, storage.ErrFull)
	if changed := maps.Collect(a.Peers.BeginFlush(w.Now).Registers.Changed()); changed[key] == nil {
		t.Errorf("the next flush has only the changes %v", changed)
	}
}

func indexEntries(t *testing.T, h *Host, run crdt.Origin, key string) (n int) {
	t.Helper()
	err := h.Node.Store.Index(run, 0, func(_ uint64, _ crdt.Kind, name string) bool {
		if name == keyvalue.Key("default", key).Encode() {
			n++
		}
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

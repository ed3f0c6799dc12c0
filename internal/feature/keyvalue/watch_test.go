package keyvalue_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/storage"
	. "github.com/openclaw/clawd/test/replicatest"
)

// A flush may contain only the first pages of a session. Watchers receive their changes, although the
// vector has not moved.
func TestWatchDeliversAPartialSession(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	a.Configure(func(o *replica.Options) { o.PageRows = 1 })
	s := b.Watch("", "")
	a.Put("1", "x")
	a.Put("2", "y")
	for _, page := range a.Flush().Pages {
		a.Push(b, page)
		b.Flush()
	}
	s.Drain(w)
	if want := map[string]string{"1": "x", "2": "y"}; !maps.Equal(s.State, want) {
		t.Errorf("stream brought %v, want %v", s.State, want)
	}
}

// A watcher that returns after a long time receives the changes in batches.
func TestWatchDeliversThePastInBatches(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	Token := a.Watch("", "").Token(w.Now)
	value := strings.Repeat("v", 1<<20)
	want := make(map[string]string)
	for i := range 12 {
		key := fmt.Sprint("k", i)
		want[key] = value
		[]*Host{a, b}[i%2].Put(key, value)
	}
	w.Settle()
	s := a.Watch("", Token)
	for got := 0; ; {
		batch, err := s.Next(w.Now)
		if err != nil {
			t.Fatal(err)
		}
		if len(batch.Changes) > 5 {
			t.Fatalf("%d values of 1 MiB in one batch", len(batch.Changes))
		}
		for _, c := range batch.Changes {
			s.State[c.Entry.Key] = string(c.Entry.Value)
		}
		if got += len(batch.Changes); got > 2*len(want) {
			t.Fatal("the same comes again and again")
		}
		if batch.Ready != nil {
			break
		}
		if len(batch.Changes) == 0 {
			continue
		}
		if s.Watch, err = a.KV.Watch(w.Now, "default", "", s.Token(w.Now)); err != nil { // cut between two
			t.Fatal(err)
		}
	}
	if !maps.Equal(s.State, want) {
		t.Errorf("%d keys came, want %d", len(s.State), len(want))
	}
}

// A client may have seen changes that a restored backup has undone.
func TestWatchDetectsARestoredBackup(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	before := w.Nodes[0]
	s := before.Watch("", "")
	for _, value := range []string{"off", "on"} {
		before.Put("feature", value)
		before.Flush()
	}
	s.Drain(w)
	Token := s.Token(w.Now)
	if resumed := before.Watch("", Token); resumed.Ahead() {
		t.Error("the node that gave out the token lacks nothing")
	}

	restored := NewWorld(t, 1, PerHour(1000)).Nodes[0]
	restored.Put("config", "old")
	restored.Flush()
	resumed := restored.Watch("", Token)
	if !resumed.Ahead() {
		t.Fatal("nobody notices that a change is undone")
	}
	resumed.State["feature"] = "on"
	resumed.Reset()
	resumed.Drain(restored.World)
	if want := map[string]string{"config": "old"}; !maps.Equal(resumed.State, want) {
		t.Errorf("the client has %v, want %v", resumed.State, want)
	}
}

// viewedDisk counts the records that scans of its snapshots visit.
type viewedDisk struct {
	storage.Engine
	visited int
}

type countingSnapshot struct {
	storage.Snapshot
	disk *viewedDisk
}

func (d *viewedDisk) Snapshot() (storage.Snapshot, error) {
	s, err := d.Engine.Snapshot()
	return countingSnapshot{s, d}, err
}

func (s countingSnapshot) Scan(lower, upper []byte, fn func(k, v []byte) bool) error {
	return s.Snapshot.Scan(lower, upper, func(k, v []byte) bool {
		s.disk.visited++
		return fn(k, v)
	})
}

func TestTheFirstEntriesOfAWatchCostNoReadOfOtherKeys(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	a := w.Nodes[0]
	disk := &viewedDisk{Engine: a.Disk}
	store, err := storage.New(disk)
	must(t, err)
	a.Configure(func(o *replica.Options) { o.Store = store })
	a.Put("settings/value", "v")
	a.Put("settings/deleted", "v")
	update(a, remove("settings/deleted"))
	a.Incr("settings/counter", 2)
	update(a, func(t *keyvalue.Txn) error { return second(t.Add("settings/set", []string{"m"}, 0)) })
	for i := range 1000 {
		a.Put(fmt.Sprint("users/", i), "v")
	}
	a.Flush()

	watch, err := a.KV.Watch(w.Now, "default", "settings/", "")
	must(t, err)
	watch.Reset()
	b, err := watch.Next(w.Now)
	must(t, err)
	if len(b.Changes) != 3 || !b.Synced || disk.visited > 20 {
		t.Errorf("the watch has read %d records for %+v", disk.visited, b)
	}
}

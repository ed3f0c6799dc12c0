package keyvalue_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/storage"
	. "github.com/openclaw/clawd/test/replicatest"
	"github.com/openclaw/clawd/test/sim/link"
)

// endTombstones lets all nodes end all tombstones. Those of members end before that of their set.
func endTombstones(w *World) {
	for range 3 {
		ripen(w)
		collect(w.Nodes...)
	}
	w.Settle()
}

func restore(h *Host, backup *storage.Memory) {
	h.World.Pass(time.Second)
	h.Disk = backup.Clone()
	h.Start()
}

// compare has a node catch up on deletions. The second snapshot of the donor lacks its last bytes.
func compare(h, donor *Host, lacks int) (deleted int, err error) {
	cuts := []int{0, lacks}
	return h.KV.CatchUpOnDeletions(keyvalue.Donor{
		Now: func() crdt.Instant { return h.World.Now },
		Snapshot: func() (io.ReadCloser, error) {
			var snapshot bytes.Buffer
			err := donor.Peers.WriteSnapshot(&snapshot)
			snapshot.Truncate(snapshot.Len() - cuts[0])
			cuts = cuts[1:]
			return io.NopCloser(&snapshot), err
		},
		Wait: func(commit.Wait) error {
			h.Flush()
			return nil
		},
	})
}

func expectRefusedPull(h, from *Host) {
	h.World.T.Helper()
	if err := link.Pull(h.End(), from.End(), link.AllPages); !errors.Is(err, keyvalue.ErrMissedDeletions) || !h.KV.MissedDeletions() {
		h.World.T.Fatalf("node %s pulls with the result %v", h.ID, err)
	}
}

// catchUp does what a restored node does at its start, and returns the number of deletions.
func catchUp(h, donor *Host) int {
	h.World.T.Helper()
	expectRefusedPull(h, donor)
	deleted, err := compare(h, donor, 0)
	must(h.World.T, err)
	h.Pull(donor)
	h.Flush()
	return deleted
}

func TestARestoredNodeBringsNoDeletedKeyBack(t *testing.T) {
	for name, age := range map[string]time.Duration{"rows are left": 0, "rows and runs are collected": 30 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			w := endingWorld(t, 3)
			a, b := w.Nodes[0], w.Nodes[1]
			deleted := []string{"value", "counter", "window", "set", "expired later", "counted again", "written again", "counted alone"}
			for _, key := range []string{"value", "kept value", "expired later", "written again"} {
				b.Put(key, "old")
			}
			for _, key := range []string{"counter", "kept counter", "window", "counted again", "counted alone"} {
				a.Incr(key, 1)
				b.Incr(key, 2)
			}
			expire(a, "window", 1000*time.Hour)
			update(a, add("set", "x"))
			update(a, add("kept set", "x", "y"))
			w.Settle()
			backup := b.Disk.Clone()
			for _, key := range deleted {
				update(a, remove(key))
			}
			update(a, take("kept set", "x"))
			w.Settle()
			b.Crash()
			for range 3 {
				rest(w, age, w.Nodes...)
				for _, h := range w.Nodes {
					must(t, second(h.Collect(w.Now, 100)))
				}
			}
			endTombstones(w)
			expire(a, "expired later", 1000*time.Hour)
			a.Incr("counted again", 10)
			a.Put("written again", "new")
			w.Settle()

			restore(b, backup)
			watcher := b.Watch("", "")
			watcher.Reset()
			watcher.Drain(w)
			b.Put("unsent", "v")
			b.Incr("unsent counter", 4)
			b.Incr("kept counter", 4)
			b.Incr("counted alone", 4)
			b.Flush()
			if age == 0 {
				a.Pull(b)
				a.Flush()
			}
			catchUp(b, a)
			w.Settle()
			w.SameEverywhere() // so a consistency check copies nothing
			want := map[string]string{
				"kept value": "old", "kept counter": "#7", "counted again": "#10", "written again": "new", "unsent": "v", "unsent counter": "#4",
				"counted alone": "#4",
			}
			watcher.Drain(w)
			for _, key := range slices.AppendSeq(deleted, maps.Keys(want)) {
				w.ExpectKV(key, want[key])
				if _, cached := watcher.State[key]; cached != (want[key] != "") {
					t.Errorf("the watcher has %q under %q", watcher.State[key], key)
				}
			}
			expectMembers(w, "kept set", "y")
		})
	}
}

// deletedSinceBackup deletes every key whose number is no multiple of 3. It returns the world, and the disk that the second node had
// before the deletions.
func deletedSinceBackup(t *testing.T, nodes, keys int) (*World, *storage.Memory) {
	w := endingWorld(t, nodes)
	a := w.Nodes[0]
	for i := range keys {
		a.Put(fmt.Sprint("k", i), "v")
	}
	w.Settle()
	backup := w.Nodes[1].Disk.Clone()
	for i := range keys {
		if i%3 != 0 {
			update(a, remove(fmt.Sprint("k", i)))
		}
	}
	endTombstones(w)
	return w, backup
}

func TestAComparisonOfManyKeysSurvivesInterruptions(t *testing.T) {
	const keys = 3300
	w, backup := deletedSinceBackup(t, 2, keys)
	a, b := w.Nodes[0], w.Nodes[1]
	restore(b, backup)
	expectRefusedPull(b, a)
	b.Flush()
	b.Crash()
	expectRefusedPull(b, a)
	first, err := compare(b, a, 1)
	if err == nil || !b.KV.MissedDeletions() {
		t.Fatal("a truncated snapshot ends the comparison")
	}
	b.Crash()
	if rest := catchUp(b, a); first == 0 || rest == 0 || first+rest != keys/3*2 {
		t.Errorf("the comparisons delete %d and %d keys", first, rest)
	}
	w.Settle()
	for i := range keys {
		w.ExpectKV(fmt.Sprint("k", i), map[bool]string{true: "v"}[i%3 == 0])
	}
	b.Crash()
	w.Settle() // a restart needs no comparison
}

func TestRestoredNodesDoNotRelyOnEachOther(t *testing.T) {
	w, backup := deletedSinceBackup(t, 3, 3)
	a, b, c := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	restore(b, backup)
	restore(c, backup)
	expectRefusedPull(c, a)
	if deleted, err := compare(c, b, 0); deleted != 0 || err != nil {
		t.Errorf("the comparison with an equal node deletes %d keys: %v", deleted, err)
	}
	catchUp(b, a)
	catchUp(c, b)
	w.Settle()
	w.SameEverywhere() // so a consistency check copies nothing
	w.ExpectKV("k0", "v")
	w.ExpectKV("k1", "")
}

func TestAWatchThatResumesOnARestoredNodeBeginsAgain(t *testing.T) {
	w := endingWorld(t, 2)
	a, b := w.Nodes[0], w.Nodes[1]
	a.Put("stays", "v")
	w.Settle()
	backup := b.Disk.Clone()
	first := a.Watch("", "")
	first.Reset()
	a.Put("after the backup", "v")
	w.Settle()
	first.Drain(w)
	token := first.Token(w.Now)
	update(a, remove("after the backup"))
	endTombstones(w)
	restore(b, backup)
	catchUp(b, a)
	resumed := b.Watch("", token)
	resumed.State = first.State
	resumed.Drain(w)
	if want := map[string]string{"stays": "v"}; !maps.Equal(resumed.State, want) {
		t.Errorf("the watcher has %v", resumed.State)
	}
}

package storage

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/openclaw/clawd/crdt"
)

// Lookups that skip the memtables find the latest write of each register: across flushes, batches that
// Pebble turns into tables of their own, and crashes.
func TestLookupsSeeEveryRegister(t *testing.T) {
	const names = 3000
	rng, disk := rand.New(rand.NewPCG(1, 2)), vfs.NewCrashableMem()
	s := mustOpen(t, smallOptions(disk))
	want := make(map[string]crdt.HLC)
	for version := crdt.HLC(1); version <= 200; version++ {
		commit(t, s, true, func(b *Batch) {
			for range []int{1, 10, 30, 600}[rng.IntN(4)] {
				key := fmt.Sprint("k", rng.IntN(names))
				if rng.IntN(4) == 0 {
					b.DeleteRegister(key)
					delete(want, key)
					continue
				}
				b.PutRegister(key, crdt.Register{Value: make([]byte, 40), Version: version})
				want[key] = version
			}
		})
		if version%50 == 0 {
			crashed := crashClone(disk, 0, 0)
			mustClose(t, s)
			disk, s = crashed, mustOpen(t, smallOptions(crashed))
		}
		for range 300 {
			key := fmt.Sprint("k", rng.IntN(names))
			if r, _, err := s.Register(key); err != nil || r.Version != want[key] {
				t.Fatalf("after commit %d, %s has version %d, want %d: %v", version, key, r.Version, want[key], err)
			}
		}
	}
	mustClose(t, s)
}

// flushTables moves all commits to tables, and lets the filter learn that with one more commit.
func flushTables(t *testing.T, s *Store) {
	t.Helper()
	commit(t, s, false, func(b *Batch) { b.PutVector(1, Vector{Seq: 1}) })
	if err := pebbleOf(s).db.Flush(); err != nil {
		t.Fatal(err)
	}
	commit(t, s, false, func(b *Batch) { b.PutVector(1, Vector{Seq: 1}) })
}

func TestMemtableFilterKeepsOnlyWhatIsNotFlushed(t *testing.T) {
	s := mustOpen(t, Options{FS: vfs.NewMem()})
	defer mustClose(t, s)
	flushTables(t, s)
	e := pebbleOf(s)
	excluded := func(prefix string, n int) (count int) {
		for i := range n {
			if _, ok := e.memtables.unchangedSince(appendNamedKey(nil, registerSpace, fmt.Sprint(prefix, i))); ok {
				count++
			}
		}
		return count
	}
	const n = segmentKeys + 100
	commit(t, s, false, func(b *Batch) {
		for i := range n {
			b.PutRegister(fmt.Sprint("k", i), crdt.Register{Version: 1})
		}
	})
	if written, others := excluded("k", n), excluded("other", n); written != 0 || others < n-n/500 {
		t.Errorf("of %d keys each, the filter excludes %d that were written and %d others", n, written, others)
	}
	flushTables(t, s)
	if segments := len(e.memtables.state.Load().segments); segments != 0 {
		t.Errorf("%d segments remain after a flush", segments)
	}
}

func TestTheMemtableFilterCoversCells(t *testing.T) {
	s := mustOpen(t, Options{FS: vfs.NewMem()})
	defer mustClose(t, s)
	flushTables(t, s)
	written, other := []byte(cellSpace+"written"), []byte(cellSpace+"other")
	put(t, pebbleOf(s), written, nil)
	_, skipsWritten := pebbleOf(s).memtables.unchangedSince(written)
	_, skipsOther := pebbleOf(s).memtables.unchangedSince(other)
	if skipsWritten || !skipsOther {
		t.Errorf("the filter excludes the written cell: %v; another one: %v", skipsWritten, skipsOther)
	}
}

// If the filter takes a commit for flushed that is only in a memtable, its keys are still found.
func TestAWrongGuessAboutFlushesHidesNoKey(t *testing.T) {
	s := mustOpen(t, Options{FS: vfs.NewMem()})
	defer mustClose(t, s)
	flushTables(t, s)
	commit(t, s, false, func(b *Batch) { b.PutRegister("k", crdt.Register{Version: 7}) })
	filter := &pebbleOf(s).memtables
	filter.trim(filter.last)
	if r, _, err := s.Register("k"); err != nil || r.Version != 7 {
		t.Errorf("the register has version %d, want 7: %v", r.Version, err)
	}
}

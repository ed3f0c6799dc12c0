package storage

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2"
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

func TestMemtableFilterKeepsOnlyWhatIsNotFlushed(t *testing.T) {
	s := mustOpen(t, Options{FS: vfs.NewMem()})
	defer mustClose(t, s)
	e := pebbleOf(s)
	excluded := func(prefix string, n int) (count int) {
		for i := range n {
			if e.memtables.excludes(appendNamedKey(nil, registerSpace, fmt.Sprint(prefix, i))) {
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
	if err := e.db.Flush(); err != nil {
		t.Fatal(err)
	}
	commit(t, s, false, func(b *Batch) { b.PutVector(1, Vector{Seq: 1}) })
	if segments := len(*e.memtables.segments.Load()); segments != 0 {
		t.Errorf("%d segments remain after a flush", segments)
	}
}

func TestTheMemtableFilterCoversCells(t *testing.T) {
	s := mustOpen(t, Options{FS: vfs.NewMem()})
	defer mustClose(t, s)
	var b pebble.Batch
	written, other := []byte(cellSpace+"written"), []byte(cellSpace+"other")
	if err := b.Set(written, nil, nil); err != nil {
		t.Fatal(err)
	}
	filter := &pebbleOf(s).memtables
	filter.add(b.Repr())
	if filter.excludes(written) || !filter.excludes(other) {
		t.Errorf("the filter excludes the written cell: %v; another one: %v", filter.excludes(written), filter.excludes(other))
	}
}

package storage

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/openclaw/clawd/crdt"
)

// Scans between commits, so that the list is sorted in steps, over random ranges: each returns
// what a search through all cells returns.
func TestSortedCells(t *testing.T) {
	fr, rng := newWriteBuffer(0), rand.New(rand.NewPCG(3, 4))
	anyName := func() string {
		prefixes := []string{"", "tenant\x00agent-", "tenant\x00agent-0000\x00\x00\x00\x00\x00"}
		return fmt.Sprint(prefixes[rng.IntN(len(prefixes))], rng.IntN(3000))
	}
	anyKey := func() []byte { return appendCellKey(nil, crdt.KindBucket, anyName()) }
	for range 60 {
		b := NewBatch()
		for range rng.IntN(400) {
			b.PutCell(crdt.KindBucket, anyName(), &Cell{})
		}
		r := wholeRecord(b)
		buf := fr.addRecord(r)
		for at := r.cells; at < r.index; {
			at = fr.putCell(buf, at)
		}
		for range rng.IntN(4) {
			lower, upper := anyKey(), anyKey()
			if rng.IntN(5) == 0 {
				upper = nil
			}
			var want, got [][]byte
			for cell := range fr.latest {
				if key := fr.cellKey(uint32(cell)); within(key, lower, upper) {
					want = append(want, key)
				}
			}
			slices.SortFunc(want, bytes.Compare)
			cells := fr.cellsBetween(lower, upper, new(sync.Mutex), 1+rng.IntN(20))
			for i := range cells.cells {
				got = append(got, cells.key(i))
			}
			if !slices.EqualFunc(got, want, bytes.Equal) {
				t.Fatalf("from %q to %q: %q, want %q", lower, upper, got, want)
			}
		}
	}
}

// A new inline bucket scans for its siblings under the lock of its shard.
func TestAScanForOneAgentDoesNotCopyTheOrderOfAllCells(t *testing.T) {
	w := newWriteBuffer(0)
	write := func(first, count int) {
		b := NewBatch()
		for i := range count {
			b.PutCell(crdt.KindBucket, fmt.Sprint(first+i), &Cell{})
		}
		r := wholeRecord(b)
		record := w.addRecord(r)
		for at := r.cells; at < r.index; {
			at = w.putCell(record, at)
		}
	}
	scan := func(agent int) {
		key := appendCellKey(nil, crdt.KindBucket, fmt.Sprint(agent))
		if found := w.cellsBetween(key, after(bytes.Clone(key)), new(sync.Mutex), defaultLockBatch); found.len() != 1 {
			t.Fatalf("agent %d has %d cells", agent, found.len())
		}
	}
	const cells, commits = 50_000, 100
	write(0, cells)
	scan(0)
	order := &w.sorted.older[0]
	for i := range commits {
		write(cells+i, 1)
		scan(cells + i)
	}
	if order != &w.sorted.older[0] {
		t.Error("the order of all cells was copied")
	}
}

// BenchmarkScanOfOneAgent searches the cells of one agent among those of the latest commits, as
// a listing does for each agent.
func BenchmarkScanOfOneAgent(b *testing.B) {
	s, a := stocked(b, 10_000)
	defer mustClose(b, s)
	batch := NewBatch()
	a.flush(batch)
	if err := s.Commit(batch, false); err != nil {
		b.Fatal(err)
	}
	i := 0
	for b.Loop() {
		seen := 0
		i++
		err := s.Cells(crdt.KindBucket, a.keys[i%len(a.keys)], "", func(string, *Cell) bool { seen++; return true })
		if err != nil || seen != 1 {
			b.Fatal(seen, err)
		}
	}
}

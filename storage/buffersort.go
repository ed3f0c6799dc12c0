package storage

import (
	"bytes"
	"slices"
	"sort"
	"sync"
)

// cellOrder lists the cells of a writeBuffer by key. The first scan creates it and later scans
// extend it, so that commits, which are more frequent, do not pay for it.
type cellOrder struct {
	mu    sync.Mutex
	cells []cellRef // cells with higher numbers are not sorted yet
}

// cellRef is the number of a cell and the place of one of its versions.
type cellRef struct{ cell, commit, offset uint32 }

// sortedCells are cells of a writeBuffer by key. They are immutable.
type sortedCells struct {
	cells   []cellRef
	records [][]byte
}

func (c sortedCells) len() int { return len(c.cells) }

func (c sortedCells) key(i int) []byte {
	p := c.cells[i]
	return decodeOp(c.records[p.commit], int(p.offset)).key
}

// search returns the number of cells before key.
func (c sortedCells) search(key []byte) int {
	return sort.Search(c.len(), func(i int) bool { return bytes.Compare(c.key(i), key) >= 0 })
}

// searchNearStart is an exponential search. In a merge, it reads fewer keys than search, and each of them misses the processor's cache.
func (c sortedCells) searchNearStart(key []byte) int {
	end := 1
	for end <= c.len() && bytes.Compare(c.key(end-1), key) < 0 {
		end *= 2
	}
	start := end / 2
	c.cells = c.cells[start:min(end-1, c.len())]
	return start + c.search(key)
}

// between returns the cells with lower <= key < upper; a nil upper means no upper bound.
func (c sortedCells) between(lower, upper []byte) sortedCells {
	if upper != nil {
		c.cells = c.cells[:c.search(upper)]
	}
	c.cells = c.cells[c.search(lower):]
	return c
}

type keyedCell struct {
	key []byte
	cellRef
}

// sortedCells returns the cells by key. It sorts the cells that were added since the last scan
// without the buffer's lock, which commits need, and merges them into a copy, because other
// scans may still read the old list.
func (w *writeBuffer) sortedCells(lock sync.Locker, lockBatch int) sortedCells {
	o := &w.sorted
	o.mu.Lock()
	defer o.mu.Unlock()
	added, records := w.unsortedCells(lock, lockBatch)
	if len(added) == 0 {
		return sortedCells{o.cells, records}
	}
	slices.SortFunc(added, func(a, b keyedCell) int { return bytes.Compare(a.key, b.key) })
	old := sortedCells{o.cells, records}
	all := make([]cellRef, 0, old.len()+len(added))
	for _, c := range added {
		at := old.searchNearStart(c.key)
		all = append(append(all, old.cells[:at]...), c.cellRef)
		old.cells = old.cells[at:]
	}
	o.cells = append(all, old.cells...)
	return sortedCells{o.cells, records}
}

// unsortedCells returns the cells that are not sorted yet. It releases the lock after every
// lockBatch cells.
func (w *writeBuffer) unsortedCells(lock sync.Locker, lockBatch int) (added []keyedCell, records [][]byte) {
	for next, more := len(w.sorted.cells), true; more; {
		lock.Lock()
		records, added = w.records, slices.Grow(added, len(w.latest)-next)
		for stop := min(len(w.latest), next+lockBatch); next < stop; next++ {
			v := w.latestVersion(uint32(next))
			added = append(added, keyedCell{decodeOp(records[v.commit], int(v.offset)).key, cellRef{uint32(next), v.commit, v.offset}})
		}
		more = next < len(w.latest)
		lock.Unlock()
	}
	return added, records
}

package storage

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sort"
	"sync"
)

// cellOrder lists the cells of a writeBuffer by key. The first scan creates it and later scans
// extend it, so that commits, which are more frequent, do not pay for it.
//
// Other scans may still read a list, so each extension copies it. New cells therefore join a short
// list first. A scan for one agent, which a call may need, then copies only that short list.
type cellOrder struct {
	mu            sync.Mutex
	older, recent []cellRef // cells with higher numbers than theirs are not sorted yet
}

// maxRecentCells is the length at which the recent cells join the older ones.
const maxRecentCells = 2048

// cellRef is the number of a cell and the place of one of its versions.
type cellRef struct{ cell, record, offset uint32 }

func (p cellRef) key(records [][]byte) []byte { return decodeOp(records[p.record], int(p.offset)).key }

// sortedCells are cells of a writeBuffer by key. They are immutable.
type sortedCells struct {
	cells   []cellRef
	records [][]byte
}

func (c sortedCells) len() int { return len(c.cells) }

func (c sortedCells) key(i int) []byte { return c.cells[i].key(c.records) }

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

// merge returns a list with the cells of both lists. It suits a short list of added cells.
func (c sortedCells) merge(added []cellRef) []cellRef {
	switch {
	case len(added) == 0:
		return c.cells
	case c.len() == 0:
		return added
	}
	all := make([]cellRef, 0, c.len()+len(added))
	for _, p := range added {
		at := c.searchNearStart(p.key(c.records))
		all = append(append(all, c.cells[:at]...), p)
		c.cells = c.cells[at:]
	}
	return append(all, c.cells...)
}

// cellsBetween returns the cells with lower <= key < upper, by key; a nil upper means no upper
// bound. It sorts the cells that were added since the last scan without the buffer's lock, which
// commits need.
func (w *writeBuffer) cellsBetween(lower, upper []byte, lock sync.Locker, lockBatch int) sortedCells {
	o := &w.sorted
	o.mu.Lock()
	defer o.mu.Unlock()
	added, records := w.unsortedCells(lock, lockBatch)
	sortByKey(added, records)
	o.recent = sortedCells{o.recent, records}.merge(added)
	found := sortedCells{o.older, records}.between(lower, upper)
	if len(o.recent) < maxRecentCells && found.len() < maxRecentCells {
		return sortedCells{found.merge(sortedCells{o.recent, records}.between(lower, upper).cells), records}
	}
	o.older, o.recent = sortedCells{o.older, records}.merge(o.recent), nil
	return sortedCells{o.older, records}.between(lower, upper)
}

// unsortedCells returns the cells that are not sorted yet. It releases the lock after every
// lockBatch cells.
func (w *writeBuffer) unsortedCells(lock sync.Locker, lockBatch int) (added []cellRef, records [][]byte) {
	for next, more := len(w.sorted.older)+len(w.sorted.recent), true; more; {
		lock.Lock()
		records, added = w.records, slices.Grow(added, len(w.latest)-next)
		for stop := min(len(w.latest), next+lockBatch); next < stop; next++ {
			v := w.latestVersion(uint32(next))
			added = append(added, cellRef{uint32(next), v.record, v.offset})
		}
		more = next < len(w.latest)
		lock.Unlock()
	}
	return added, records
}

// sortByKey sorts cells with distinct keys. The keys lie in megabytes of records, so that nearly
// each comparison of two keys would wait for memory. It therefore compares numbers: each has the
// next bytes of a key in its upper half, and the position of the cell in its lower half.
func sortByKey(cells []cellRef, records [][]byte) {
	if len(cells) > 1 {
		sortFromByte(cells, records, 0, make([]uint64, len(cells)), make([]cellRef, len(cells)))
	}
}

// sortFromByte sorts cells whose keys agree in their first bytes. No escaped key is the prefix of
// another, so no key ends within those bytes. numbers and scratch are as long as cells.
func sortFromByte(cells []cellRef, records [][]byte, equalBytes int, numbers []uint64, scratch []cellRef) {
	const fewCells, width = 8, 4
	if len(cells) <= fewCells {
		slices.SortFunc(cells, func(a, b cellRef) int { return bytes.Compare(a.key(records), b.key(records)) })
		return
	}
	equalBytes += commonPrefixLen(cells, records, equalBytes)
	for i, p := range cells {
		var next [width]byte
		key := p.key(records)
		copy(next[:], key[min(equalBytes, len(key)):])
		numbers[i] = uint64(binary.BigEndian.Uint32(next[:]))<<32 | uint64(i)
	}
	slices.Sort(numbers)
	copy(scratch, cells)
	for i, n := range numbers {
		cells[i] = scratch[uint32(n)]
	}
	for from, to := 0, 0; from < len(cells); from = to {
		for to < len(cells) && numbers[to]>>32 == numbers[from]>>32 {
			to++
		}
		sortFromByte(cells[from:to], records, equalBytes+width, numbers[from:to], scratch[from:to])
	}
}

// commonPrefixLen returns the number of bytes from an offset on in which all keys agree.
func commonPrefixLen(cells []cellRef, records [][]byte, offset int) int {
	prefix := cells[0].key(records)[offset:]
	for _, p := range cells[1:] {
		key := p.key(records)[offset:]
		for !bytes.HasPrefix(key, prefix) {
			prefix = prefix[:len(prefix)-1]
		}
		if len(prefix) == 0 {
			break
		}
	}
	return len(prefix)
}

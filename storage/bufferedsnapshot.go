package storage

import (
	"bytes"
	"slices"

	"github.com/openclaw/clawd/crdt"
)

// bufferedSnapshot is a snapshot of the engine below the first records of one or two write
// buffers.
type bufferedSnapshot struct {
	engine *bufferedEngine
	base   Snapshot
	layers layers
}

// layers are the write buffers of a snapshot, the active one first; the second may be missing.
type layers [2]layer

// layer is a write buffer after its first n records.
type layer struct {
	*writeBuffer
	recordCount int
}

// cell returns the latest record of a cell in the buffers. Called with mu held, as the other
// methods.
func (s *layers) cell(key []byte) (o batchOp, found bool) {
	for _, l := range s {
		if l.writeBuffer != nil {
			if o, found = l.get(key, l.recordCount); found {
				return o, true
			}
		}
	}
	return batchOp{}, false
}

// Get implements Reader.
func (s *bufferedSnapshot) Get(key, buf []byte) (val []byte, found bool, err error) {
	return s.engine.get(s.base, s, &s.layers, key, buf)
}

// Scan implements Reader: it merges the records of the engine and of the buffers.
func (s *bufferedSnapshot) Scan(lower, upper []byte, fn func(k, v []byte) bool) error {
	overlay := s.overlay(lower, upper)
	more := true
	err := s.base.Scan(lower, upper, func(k, v []byte) bool {
		for o := overlay.peek(); o != nil && more; o = overlay.peek() {
			order := bytes.Compare(o.key, k)
			if order > 0 {
				break
			}
			overlay.advance()
			more = !o.set || fn(o.key, o.val)
			if order == 0 {
				return more
			}
		}
		if !more || hasSpace(k, journalSpace) || s.hides(k) {
			return more
		}
		if string(k) == selfKey {
			v, _ = unguardSelf(v)
		}
		more = fn(k, v)
		return more
	})
	for o := overlay.peek(); err == nil && more && o != nil; o = overlay.peek() {
		overlay.advance()
		more = !o.set || fn(o.key, o.val)
	}
	return err
}

// overlay iterates over the records of the buffers between two keys, each key once. It reads
// them in batches, because many scans end early and commits wait for the lock.
type overlay struct {
	snapshot     *bufferedSnapshot
	lower, upper []byte
	cells        [len(layers{})]sortedCells // not read yet
	index        bool                       // index entries, which follow the cells, are not read yet
	ops          []batchOp
	batch        int
}

func (s *bufferedSnapshot) overlay(lower, upper []byte) *overlay {
	a := &overlay{snapshot: s, lower: lower, upper: upper, index: overlaps(lower, upper, indexSpace), batch: max(1, s.engine.lockBatch/16)}
	if overlaps(lower, upper, cellSpace) {
		for i, l := range s.layers {
			if l.writeBuffer != nil {
				a.cells[i] = l.cellsBetween(lower, upper, s.engine.mu.RLocker(), s.engine.lockBatch)
			}
		}
	}
	return a
}

// peek returns the next record until advance is called, and nil at the end.
func (it *overlay) peek() *batchOp {
	for len(it.ops) == 0 {
		switch {
		case it.cells[0].len()+it.cells[1].len() > 0:
			it.ops = it.readCells()
		case it.index:
			it.ops, it.index = it.snapshot.indexOverlay(it.lower, it.upper), false
		default:
			return nil
		}
	}
	return &it.ops[0]
}

func (it *overlay) advance() { it.ops = it.ops[1:] }

// readCells reads the next batch of cells, each batch larger than the one before.
func (it *overlay) readCells() []batchOp {
	n := min(it.batch, it.cells[0].len()+it.cells[1].len())
	ops := make([]batchOp, 0, n)
	it.snapshot.engine.mu.RLock()
	defer it.snapshot.engine.mu.RUnlock()
	for range n {
		if o, found := it.nextCell(); found {
			ops = append(ops, o)
		}
	}
	it.batch = min(2*it.batch, it.snapshot.engine.lockBatch)
	return ops
}

// nextCell returns the next cell of the active buffer, or else of the draining one.
func (it *overlay) nextCell() (o batchOp, found bool) {
	active, draining := &it.cells[0], &it.cells[1]
	order := 0 // of the next keys of both buffers
	switch {
	case active.len() == 0 && draining.len() == 0:
		return batchOp{}, false
	case active.len() == 0:
		order = 1
	case draining.len() == 0:
		order = -1
	default:
		order = bytes.Compare(active.key(0), draining.key(0))
	}
	if order <= 0 {
		o, found = it.snapshot.layers[0].takeCell(active)
	}
	if order >= 0 {
		if was, there := it.snapshot.layers[1].takeCell(draining); !found {
			o, found = was, there
		}
	}
	return o, found
}

// takeCell reads the first cell and removes it from the list.
func (l layer) takeCell(cells *sortedCells) (o batchOp, found bool) {
	cell := cells.cells[0].cell
	cells.cells = cells.cells[1:]
	return l.asOf(cell, l.recordCount)
}

// overlaps reports whether keys of a space can be between lower and upper.
func overlaps(lower, upper []byte, space string) bool {
	return bytes.Compare(lower, prefixEnd([]byte(space))) < 0 && (upper == nil || bytes.Compare(upper, []byte(space)) > 0)
}

func within(key, lower, upper []byte) bool {
	return bytes.Compare(key, lower) >= 0 && (upper == nil || bytes.Compare(key, upper) < 0)
}

// indexOverlay returns the index entries of both buffers, without entries of the draining
// buffer that the active one deletes.
func (s *bufferedSnapshot) indexOverlay(lower, upper []byte) (ops []batchOp) {
	for i, l := range s.layers {
		if l.writeBuffer == nil {
			continue
		}
		s.engine.mu.RLock()
		origins := slices.Clone(l.index.origins)
		s.engine.mu.RUnlock()
		for _, origin := range origins {
			ops = s.originOverlay(ops, i, origin, lower, upper)
		}
	}
	slices.SortStableFunc(ops, func(a, b batchOp) int { return bytes.Compare(a.key, b.key) })
	return slices.CompactFunc(ops, func(a, b batchOp) bool { return bytes.Equal(a.key, b.key) })
}

// originOverlay adds the entries of one origin, lockBatch entries per lock acquisition.
func (s *bufferedSnapshot) originOverlay(ops []batchOp, layer int, origin *originIndex, lower, upper []byte) []batchOp {
	first := appendIndexKey(nil, origin.origin, 0)
	if upper != nil && bytes.Compare(upper, first) <= 0 {
		return ops
	}
	from := uint64(0)
	if len(lower) >= indexKeyLen && bytes.HasPrefix(lower, first[:indexKeyLen-8]) {
		_, from = parseIndexKey(lower)
	}
	for more := true; more; {
		ops, from, more = s.entryOverlay(ops, layer, origin, from, lower, upper)
	}
	return ops
}

// entryOverlay adds a batch of entries that starts at a seq, and returns where the next batch
// starts. Entries with the same seq stay in one batch.
func (s *bufferedSnapshot) entryOverlay(
	ops []batchOp, layer int, origin *originIndex, from uint64, lower, upper []byte,
) (_ []batchOp, next uint64, more bool) {
	s.engine.mu.RLock()
	defer s.engine.mu.RUnlock()
	l := s.layers[layer]
	var key []byte
	first := origin.search(from)
	for i := first; i < origin.entries.len; i++ {
		p := origin.entries.at(i)
		if i-first >= s.engine.lockBatch && p.seq != origin.entries.at(i-1).seq {
			return ops, p.seq, true
		}
		if !p.asOf(l.recordCount) || layer > 0 && s.layers.hiddenBy(0, origin.origin, p.seq) {
			continue
		}
		key = appendIndexKey(key[:0], origin.origin, p.seq)
		if !within(key, lower, upper) {
			if bytes.Compare(key, lower) < 0 {
				continue
			}
			break
		}
		ops = append(ops, l.indexEntry(key, p))
	}
	return ops, 0, false
}

// typicalEntryLen fits an index entry with a key of typical length.
const typicalEntryLen = indexKeyLen + 64

// indexEntry returns the index entry in the engine's format.
func (w *writeBuffer) indexEntry(key []byte, p *indexEntry) batchOp {
	b := append(make([]byte, 0, typicalEntryLen), key...)
	b = appendTarget(b, w.records[p.record], int(p.offset))
	return batchOp{set: true, key: b[:indexKeyLen:indexKeyLen], val: b[indexKeyLen:]}
}

// hides reports whether a buffer has deleted this index entry of the engine.
func (s *bufferedSnapshot) hides(key []byte) bool {
	if !isIndexKey(key) {
		return false
	}
	s.engine.mu.RLock()
	defer s.engine.mu.RUnlock()
	o, seq := parseIndexKey(key)
	return s.layers.hiddenBy(0, o, seq) || s.layers.hiddenBy(1, o, seq)
}

func (s *layers) hiddenBy(layer int, o crdt.Origin, seq uint64) bool {
	l := s[layer]
	if l.writeBuffer == nil {
		return false
	}
	i, found := l.index.search(o)
	return found && l.index.origins[i].hides(seq, l.recordCount)
}

// Close implements Snapshot.
func (s *bufferedSnapshot) Close() error { return s.base.Close() }

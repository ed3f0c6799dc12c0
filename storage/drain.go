package storage

// drainCursor copies a write buffer to the engine in batches, one with each commit, so that no
// commit waits for the whole buffer. Readers see the same data in the buffer and in the engine,
// so the progress is invisible to them.
type drainCursor struct {
	buffer      *writeBuffer
	recordCount int // number of journal records of the buffer to copy
	cell        int
	origin      int
	entry       int
	tombstone   int
}

// opCount is the number of operations that draining the buffer takes.
func (w *writeBuffer) opCount() int {
	return len(w.latest) + w.index.entryCount + w.index.tombstoneCount
}

// next adds up to budget operations to b and reports whether the buffer is drained.
func (d *drainCursor) next(b *Batch, budget int) (done bool) {
	buffer := d.buffer
	for ; d.cell < len(buffer.latest); d.cell++ {
		if budget--; budget < 0 {
			return false
		}
		v := buffer.latestVersion(uint32(d.cell))
		b.addCell(buffer.records[v.record], int(v.offset))
	}
	for ; d.origin < len(buffer.index.origins); d.origin, d.entry, d.tombstone = d.origin+1, 0, 0 {
		o := buffer.index.origins[d.origin]
		// Deletions first: an entry may replace a deleted one.
		for ; o.tombstone(d.tombstone) != nil; d.tombstone++ {
			if budget--; budget < 0 {
				return false
			}
			b.DeleteIndex(o.origin, o.tombstone(d.tombstone).seq)
		}
		for ; d.entry < o.entries.len; d.entry++ {
			p := o.entries.at(d.entry)
			if !p.asOf(d.recordCount) {
				continue
			}
			if budget--; budget < 0 {
				return false
			}
			b.addEntry(o.origin, p.seq, buffer.records[p.record], int(p.offset))
		}
	}
	return true
}

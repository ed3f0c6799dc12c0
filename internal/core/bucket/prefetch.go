package bucket

import (
	"runtime"

	"github.com/openclaw/clawd/crdt"
)

// A bucket that several nodes serve consists of seven allocations, which have left the processor's
// caches before its next row. If flushes and merges read them as they need them, they wait for
// each one in turn. The loops of this file are so short that the processor waits for the memory of
// many cells at once. They change nothing.

// PrefetchRows is the number of entries for one call of Prefetch.
const PrefetchRows = 16

// Prefetch prepares the processor's caches for joining the first PrefetchRows entries. It skips
// those whose shard is busy.
func (cs *Cells) Prefetch(entries []crdt.Entry) {
	type probe struct {
		shard *shard
		tag   uint32
	}
	probes := make([]probe, 0, PrefetchRows)
	for i := range entries[:min(len(entries), PrefetchRows)] {
		if e := &entries[i]; e.Kind == crdt.KindBucket {
			var space [keySpace]byte
			sh, hash := cs.locate(appendCellKey(space[:0], e.Kind, e.Key))
			if sh.mu.TryLock() {
				probes = append(probes, probe{sh, tagOf(hash)})
			}
		}
	}
	cells := make([]*cell, 0, PrefetchRows)
	for _, p := range probes {
		probe := p.shard.index.probe(p.tag)
		if number, found := probe.next(); found {
			cells = append(cells, p.shard.slab.at(number))
		}
	}
	prefetchLocked(cells)
	for _, p := range probes {
		p.shard.mu.Unlock()
	}
}

// prefetchLocked reads each cache line of the cells that a flush or a merge needs.
func prefetchLocked(cells []*cell) {
	var sum uint64
	for _, c := range cells {
		sum += uint64(c.order) + c.consumed + c.ownDisk
	}
	for _, c := range cells {
		sum += c.bucket.Prefetch()
		for i, slots := 0, c.slots(); i < len(slots); i++ {
			sum += uint64(slots[i].origin) + uint64(slots[i].annex)
		}
		if w := c.waiting(); w != nil {
			sum += uint64(w.taken) + uint64(w.space[1].Origin)
		}
	}
	runtime.KeepAlive(sum)
}

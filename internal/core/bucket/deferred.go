package bucket

import (
	"sync"
	"sync/atomic"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/storage"
)

// Peers have their own rows on their disks. This node must know those rows, but need not write
// them with each flush, because the next rows of the same agents soon replace them. So the rows of
// peers in buckets are deferred: they wait for a full flush, which also writes the version vectors
// that cover them. A crash before that flush loses rows and vectors together, and the next pull
// brings the rows again. Acknowledgements cover only what is on disk, so no peer relies on waiting
// rows.
//
// The invariant is that a waiting row does not reach the disk before its vector. Otherwise, a crash
// could leave a row that the stored vector does not cover. If the row's run were lost, too, no pull
// would bring that vector, and no node could collect the row.
//
// Suppose that B has stored A's row with 30 tokens, has merged a newer one with 50, and then admits
// 5 itself. In memory, the total is 55. B's next ordinary flush must store the 5, but not A's
// further 20. waitingRows has A's old row and those 20, so the flush writes that row and a total of
// 35.
//
// Everything else makes the next flush a full one: registers, counters, usage, sealed runs,
// repairs, and collection, which depends on the stable times on disk.

// waitingRows is what the rows of peers have changed in a bucket since the last full flush.
type waitingRows struct {
	stored []storage.Slot  // the rows that they have replaced
	total  crdt.Total      // what they have added to the total
	taken  int64           // what they have taken from the level
	space  [2]storage.Slot // of stored, so that a cluster of three needs no second allocation
}

// spareWaitingRows keeps the memory of waiting rows, because a busy bucket has some between any
// two full flushes.
var spareWaitingRows = sync.Pool{New: func() any {
	w := new(waitingRows)
	w.stored = w.space[:0]
	return w
}}

// add records that a peer's newer row has arrived in the slot s. The parameter before is the row
// that the slot had until then, d is the change of the total, and taken is what the change took
// from the bucket's level. Only the first replaced row is kept, because that is the one on disk.
func (w *waitingRows) add(s *slot, before crdt.Row, d crdt.Delta, taken int64) {
	if !s.waiting && before != (crdt.Row{}) {
		w.stored = append(w.stored, storage.Slot{Origin: s.origin, Row: before})
	}
	const most = 1 << 61 // above every capacity, and the sum cannot overflow
	s.waiting, w.total = true, w.total.Add(d)
	w.taken = min(max(w.taken+min(max(taken, -most), most), -most), most)
}

func (c *cell) waiting() *waitingRows {
	if c.more == nil {
		return nil
	}
	return c.more.waiting
}

func (c *cell) endWaiting() {
	w := c.waiting()
	if w == nil {
		return
	}
	*w = waitingRows{stored: w.stored[:0]}
	spareWaitingRows.Put(w)
	c.more.waiting = nil
	for i := range c.more.slots {
		c.more.slots[i].waiting = false
	}
}

// A full flush occupies a processor for about 2 µs per cell, so its size decides for how long calls
// compete with it. Waiting only saves work for a bucket that changes again before the flush. A
// bucket that was idle is unlikely to do that, so such buckets are written in small flushes.
const (
	// maxDeferred is the number of deferred cells at which a full flush begins at once.
	maxDeferred = 1 << 14
	// maxDeferredIdle is the number of deferred cells that had been idle at which the next flush is a
	// full one.
	maxDeferredIdle = 1 << 9
	// idleRowAge is the age of a bucket's newest row, in ms, from which the bucket counts as idle.
	idleRowAge = 4000
)

// deferredCount counts the cells that were deferred since the last full flush.
type deferredCount struct{ all, idle atomic.Int64 }

// wasIdle reports whether no node has changed the bucket shortly before a time, unix ms.
func (c *cell) wasIdle(before int64) bool {
	newest := c.own.TS
	for i, slots := 0, c.slots(); i < len(slots); i++ {
		newest = max(newest, slots[i].row.TS)
	}
	return before-newest >= idleRowAge
}

// deferLocked has the next full flush write c, and returns the record to which the caller adds the
// row. A dirty cell stays dirty, so an ordinary flush may write it first.
func (cs *Cells) deferLocked(sh *shard, c *cell, wasIdle bool) *waitingRows {
	if c.dirty == clean {
		c.dirty = deferred
	} else if c.dirty != deferred {
		cs.mixLocked(c)
	}
	if c.more.waiting == nil {
		c.more.waiting = spareWaitingRows.Get().(*waitingRows)
		sh.deferred = append(sh.deferred, c)
		if wasIdle && cs.deferred.idle.Add(1) == maxDeferredIdle {
			cs.node.RequestFull()
		}
		if cs.deferred.all.Add(1) == maxDeferred {
			cs.node.RequestFull()
			cs.node.RequestFlush()
		}
	}
	return c.more.waiting
}

// mixLocked is called for a bucket that has both waiting rows and a change of this node. It
// requests a full flush if the bucket cannot be written without those rows. The rights to a strict
// limit, the levels of inline limits and the logs of sliding windows depend on them in ways that a
// flush cannot undo.
func (cs *Cells) mixLocked(c *cell) {
	if c.strict() != nil || c.policy.Strict || c.policy.Inline || c.slides() {
		cs.node.RequestFull()
	}
}

func (cs *Cells) takeDeferredLocked(sh *shard) {
	for _, c := range sh.deferred {
		// A cell in another state has become dirty for another reason, or holds another key by now.
		if c.dirty == deferred {
			c.dirty = clean
			cs.markDirtyLocked(sh, c)
		}
	}
	clear(sh.deferred)
	sh.deferred = sh.deferred[:0]
}

package bucket

import (
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/storage"
)

// This file captures changed cells into the batch of a flush.
//
// A flush must contain all cells as of one instant, or a crash could keep a call's charge in one
// bucket and lose it in another. But calls go on while the flush encodes its cells. The invariant
// is that a dirty cell is captured before it changes again. Suppose that a bucket has 10 unwritten
// tokens when flush 8 begins, and a call takes 5 more before captureShard has reached the cell. The
// call first runs captureLocked itself. Flush 8 thus has the 10, and flush 9 has the 5.

// capture is what one shard contributes to a flush: the state that its dirty cells had when the
// flush began. It also has what Flusher.EndFlush and Flusher.RevertFlush need to complete or undo
// the flush in memory.
type capture struct {
	shard      *shard
	generation flushGeneration
	base       uint64 // a cell's new seq is base + 1 + its position in list
	now        crdt.Instant
	stamp      Stamp
	list       []*cell
	batch      storage.Batch
	rows       []crdt.Entry
	ages       []int64 // for each own row that was written, the ms since its last version
	spent      []Spent
	moved      []movedSlot
	dropped    []droppedSlot
	erased     []*cell
	keys       keyArena
	marks      []raisedMark
	totals     []keyTotal // of the cells of crdt.KindCounter
	afterSync  bool       // rows here may not leave before the fsync
	urgent     bool       // the peers should get the rows without delay
	full       bool       // it contains the rows of peers that have waited
	annexed    []*cell    // the cells whose annexes the flush writes
}

// movedSlot remembers the former place of a row in the index, in case the commit fails.
type movedSlot struct {
	cell   *cell
	origin crdt.Origin
	disk   uint64
}

// droppedSlot remembers a collected row that the flush removes from the index, in case the commit
// fails.
type droppedSlot struct {
	cell *cell
	slot slot
}

// raisedMark is a mark that the flush writes. Calls may rely on it only once the flush is durable.
// birth identifies the generation of the own row to which the mark applies.
type raisedMark struct {
	cell  *cell
	birth uint64
	mark  uint64
}

// reset empties a capture and keeps its memory.
func (k *capture) reset() {
	clear(k.list)
	clear(k.rows)
	clear(k.moved)
	clear(k.dropped)
	clear(k.erased)
	clear(k.annexed)
	clear(k.marks)
	k.batch.Reset()
	*k = capture{
		list: k.list[:0], batch: k.batch, rows: k.rows[:0], ages: k.ages[:0], spent: k.spent[:0],
		moved: k.moved[:0], dropped: k.dropped[:0], erased: k.erased[:0], marks: k.marks[:0], annexed: k.annexed[:0],
	}
}

// captureBatch is how many cells are captured per lock acquisition.
const captureBatch = 128

// captureShard captures the cells that no call has captured before it changed them.
func (ed *editor) captureShard(sh *shard, k *capture) {
	for at := 0; at < len(k.list); at += captureBatch {
		cells := k.list[at:min(at+captureBatch, len(k.list))]
		sh.mu.Lock()
		prefetchLocked(cells)
		for _, c := range cells {
			// k.generation marks the cells that were dirty when this flush began. Any other value
			// means that a call has captured the cell, and what it has changed since belongs to the
			// next flush.
			if c.dirty == k.generation {
				ed.captureLocked(sh, k, c)
			}
		}
		sh.mu.Unlock()
	}
	sh.mu.Lock()
	sh.capturing = nil
	sh.mu.Unlock()
}

// captureLocked adds one dirty cell to the batch: it moves the pending consumption into the own
// row, updates the index, and writes the cell's record. The cell is clean afterwards, unless rows
// of peers still wait for a full flush.
func (ed *editor) captureLocked(sh *shard, k *capture, c *cell) {
	c.dirty = clean
	key := c.borrowKey() // the batch copies it
	if c.void {
		k.erase(ed.node.Run, c, key)
		return
	}
	// resend means that the own row was in pages, the messages to peers, that were never sent. The
	// row then needs a new seq even without a change, so that the pages of this flush contain it.
	// c.order is the cell's position in k.list, so its seq does not depend on who captures it, or
	// when.
	if consumed, refunded := c.pending(); consumed|refunded != 0 || c.resend && c.hasOwn() {
		ed.cells.writeOwnRow(k, c, k.base+uint64(c.order)+1)
	}
	c.resend = false
	k.urgent = k.urgent || c.strict() != nil
	// A full flush writes the waiting rows like all others, so c.waiting is nil below.
	if k.full {
		c.endWaiting()
	}
	k.moveOwn(ed.node.Run, c, key)
	k.moveSlots(c, key)
	k.raiseMark(c, key)
	rec := &sh.scratch
	rec.Reset()
	k.writeAnnexes(c, key, rec)
	rec.Total, rec.Annexes = c.total(), c.extra().annexes
	// While rows of peers wait, the record keeps those rows and their share of the total as the
	// last full flush left them: w.stored has the former rows, and w.total what the waiting ones
	// have added. The cell stays deferred, so that a full flush captures it again.
	//
	// Suppose that the disk has A's row with 30 tokens, a newer one with 50 waits, and this node
	// has admitted 5. The total in memory is 55, and the record gets A's 30 and a total of 35.
	// After a crash, A's row arrives again and adds 20. With a stored total of 55, that would make
	// 75.
	if w := c.waiting(); w != nil {
		rec.Total = crdt.Total{Consumed: rec.Total.Consumed.Sub(w.total.Consumed), Refunded: rec.Total.Refunded.Sub(w.total.Refunded)}
		rec.Slots = append(rec.Slots, w.stored...)
		c.dirty = deferred
	}
	if c.hasOwn() {
		rec.Slots = append(rec.Slots, storage.Slot{Origin: ed.node.Run, Row: c.own})
	}
	// Each row is stored once: a waiting row in its former state above, and a row with an annex in
	// that annex. moveSlots has removed the collected rows.
	for i, slots := 0, c.slots(); i < len(slots); i++ {
		if s := &slots[i]; !s.waiting && s.annex == 0 {
			rec.Slots = append(rec.Slots, storage.Slot{Origin: s.origin, Row: s.row})
		}
	}
	// A reader takes the stored level for one under the present policy. So a bucket that was bound
	// under earlier policies must look up its limit again first.
	if c.present && c.kind == crdt.KindBucket && c.bound != ed.binder.policies.Load().Gen {
		ed.binder.bindLocked(c, k.now)
	}
	if c.present && !c.policy.CountsOnly {
		ed.binder.writeCheckpoint(c, k.now, &rec.Check)
	}
	// The record also has this node's rights to a strict limit, so they are stored as of the same
	// instant as the rows.
	ed.binder.writeStrict(c, k.now, &rec.Check)
	ed.binder.writeRunState(c, k.now, &rec.Check)
	k.batch.PutCell(c.kind, key, rec)
	if c.kind == crdt.KindCounter {
		k.totals = append(k.totals, keyTotal{c.key(), c.total()})
	}
}

// moveOwn keeps one entry for the own row in the by-sequence index, under its newest seq. A
// collected row has none. c.ownDisk is the seq of the present entry, or 0 without one.
func (k *capture) moveOwn(run crdt.Origin, c *cell, key string) {
	if c.ownDisk == c.own.Seq {
		return
	}
	if c.ownDisk != 0 {
		k.batch.DeleteIndex(run, c.ownDisk)
	}
	if c.hasOwn() {
		k.batch.PutIndex(run, c.own.Seq, c.kind, key)
	}
	k.moved = append(k.moved, movedSlot{c, run, c.ownDisk})
	c.ownDisk = c.own.Seq
}

// moveSlots is moveOwn for the rows of other runs, with s.disk in place of c.ownDisk. A waiting row
// keeps its entry, because the record keeps its former state. moveSlots also removes the rows that
// were collected. If such a row is in an annex, writeAnnexes must write the annexes again.
func (k *capture) moveSlots(c *cell, key string) {
	slots := c.slots()
	if len(slots) == 0 {
		return
	}
	kept := slots[:0]
	for _, s := range slots {
		if s.collected {
			if s.annex != 0 {
				c.more.annexesStale = true
			}
			if s.disk != 0 {
				k.batch.DeleteIndex(s.origin, s.disk)
				k.dropped = append(k.dropped, droppedSlot{c, s})
			}
			continue
		}
		if s.disk != s.row.Seq && !s.waiting {
			if s.disk != 0 {
				k.batch.DeleteIndex(s.origin, s.disk)
			}
			k.batch.PutIndex(s.origin, s.row.Seq, c.kind, key)
			k.moved = append(k.moved, movedSlot{c, s.origin, s.disk})
			s.disk = s.row.Seq
		}
		kept = append(kept, s)
	}
	c.more.slots = kept
}

// erase deletes the cell of a deleted agent or counter.
func (k *capture) erase(run crdt.Origin, c *cell, key string) {
	if c.ownDisk != 0 {
		k.batch.DeleteIndex(run, c.ownDisk)
	}
	for _, s := range c.slots() {
		if s.disk != 0 {
			k.batch.DeleteIndex(s.origin, s.disk)
		}
	}
	k.batch.DeleteCell(c.kind, key)
	if x := c.extra(); x.annexes > 0 || x.annexesStale {
		k.deleteAnnexes(c, key, 1)
	}
	if c.kind == crdt.KindBucket {
		k.batch.DeleteHighWater(key)
	}
	k.erased = append(k.erased, c)
}

// keyArena makes strings of the keys of cells, with one allocation for many. The strings
// outlive the cells: push queues hold rows with them.
type keyArena struct {
	block strings.Builder
	size  int // of the block
}

// The first block is small, since most flushes of a quiet node are.
const (
	firstBlock = 256
	maxBlock   = 4 << 10
)

func (a *keyArena) of(c *cell) string {
	if c.nameLen == longName {
		return c.more.name
	}
	if a.block.Cap()-a.block.Len() < int(c.nameLen) {
		a.block = strings.Builder{} // growing would copy the keys in it
		a.size = min(max(2*a.size, firstBlock), maxBlock)
		a.block.Grow(max(a.size, int(c.nameLen)))
	}
	start := a.block.Len()
	a.block.Write(c.short[:c.nameLen])
	return a.block.String()[start:]
}

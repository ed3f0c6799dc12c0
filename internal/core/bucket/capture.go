package bucket

import (
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// capture is what one shard contributes to a flush.
type capture struct {
	generation flushGeneration
	base       uint64 // seqs of this shard follow it, by the cell's place in the list
	now        crdt.Instant
	stamp      Stamp
	list       []*cell
	batch      storage.Batch
	rows       []crdt.Entry
	ages       []int64 // for each of rows, the ms since its last version
	spent      []Spent
	moved      []movedSlot
	dropped    []droppedSlot
	erased     []*cell
	keys       keyArena
	marks      []raisedMark
	totals     []keyTotal // of the cells of crdt.KindCounter
	afterSync  bool       // rows here may not leave before the fsync
	full       bool       // it contains the rows of peers that have waited
	annexed    []*cell    // the cells whose annexes the flush writes
}

// movedSlot remembers the former place of a row in the index, in case the commit fails.
type movedSlot struct {
	cell   *cell
	origin crdt.Origin
	disk   uint64
}

// droppedSlot is a collected row that the flush removes from the index, likewise.
type droppedSlot struct {
	cell *cell
	slot slot
}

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
func (t *Table) captureShard(sh *shard, k *capture) {
	for at := 0; at < len(k.list); at += captureBatch {
		cells := k.list[at:min(at+captureBatch, len(k.list))]
		sh.mu.Lock()
		prefetchLocked(cells)
		for _, c := range cells {
			if c.dirty == k.generation {
				t.captureLocked(sh, k, c)
			}
		}
		sh.mu.Unlock()
	}
	sh.mu.Lock()
	sh.capturing = nil
	sh.mu.Unlock()
}

func (t *Table) captureLocked(sh *shard, k *capture, c *cell) {
	c.dirty = clean
	key := c.borrowKey() // the batch copies it
	if c.void {
		k.erase(t.node.Run, c, key)
		return
	}
	if consumed, refunded := c.pending(); consumed|refunded != 0 || c.resend && c.hasOwn() {
		t.writeOwnRow(k, c, k.base+uint64(c.order)+1)
	}
	c.resend = false
	if k.full {
		c.endWaiting()
	}
	k.moveOwn(t.node.Run, c, key)
	k.moveSlots(c, key)
	k.raiseMark(c, key)
	rec := &sh.scratch
	rec.Reset()
	k.writeAnnexes(c, key, rec)
	rec.Total, rec.Annexes = c.total(), c.extra().annexes
	if w := c.waiting(); w != nil { // the record has the rows of peers as the last full flush left them
		rec.Total = crdt.Total{Consumed: rec.Total.Consumed.Sub(w.total.Consumed), Refunded: rec.Total.Refunded.Sub(w.total.Refunded)}
		rec.Slots = append(rec.Slots, w.stored...)
		c.dirty = deferred
	}
	if c.hasOwn() {
		rec.Slots = append(rec.Slots, storage.Slot{Origin: t.node.Run, Row: c.own})
	}
	for i, slots := 0, c.slots(); i < len(slots); i++ {
		if s := &slots[i]; !s.waiting && s.annex == 0 {
			rec.Slots = append(rec.Slots, storage.Slot{Origin: s.origin, Row: s.row})
		}
	}
	if c.present && c.kind == crdt.KindBucket && c.bound != t.policies.Load().Gen {
		t.bindLocked(c, k.now) // readers take the stored level for one under the present policy
	}
	if c.present && !c.policy.CountsOnly {
		t.writeCheckpoint(c, k.now, &rec.Check)
	}
	t.writeStrict(c, k.now, &rec.Check)
	k.batch.PutCell(c.kind, key, rec)
	if c.kind == crdt.KindCounter {
		k.totals = append(k.totals, keyTotal{c.key(), c.total()})
	}
}

// writeOwnRow adds the pending increments to the own row. It begins a new generation of the
// row if peers may have collected the present one.
func (t *Table) writeOwnRow(k *capture, c *cell, seq uint64) {
	consumed, refunded := c.pending()
	if row := &c.own; !c.hasOwn() {
		t.beginOwnRow(c, seq)
	} else if Outdated(k.stamp.Stable, row, t.opts.Idle) ||
		row.Seq <= k.stamp.AckedByAll && max(row.Consumed+consumed, row.Refunded+refunded) > crdt.MaxCounter {
		if c.reserves() {
			c.needExtra().marks.rebase(row.Consumed)
		}
		t.dropped.note(t.node.Run, row.Seq)
		t.beginOwnRow(c, seq)
		t.stats.births.Add(1)
	}
	spends := c.kind == crdt.KindBucket && consumed != refunded && (c.policy == nil || !c.policy.Limited)
	var key string
	if spends || !k.stamp.NoPeers {
		key = k.keys.of(c)
	}
	if spends {
		k.spent = append(k.spent, Spent{placement(key), int64(consumed - refunded)})
	}
	c.own.Consumed += consumed
	c.own.Refunded += refunded
	age := k.stamp.Time - c.own.TS
	c.own.Seq, c.own.TS = seq, k.stamp.Time
	c.pendingConsumed = 0
	if refunded != 0 {
		c.needExtra().pendingRefunded = 0
	}
	if !k.stamp.NoPeers {
		k.rows = append(k.rows, crdt.Entry{Kind: c.kind, Key: key, Row: c.own})
		k.ages = append(k.ages, age)
	}
	if c.leavesAfterSync() {
		k.afterSync = true
	}
}

// beginOwnRow begins a generation of the own row. A reserve mark on disk applies to the last
// one.
func (t *Table) beginOwnRow(c *cell, seq uint64) {
	c.own = crdt.Row{Birth: seq}
	t.noteNewRow(c)
	if c.reserves() {
		c.needExtra().marks.rebirth = true
	}
}

// leavesAfterSync reports whether the own row may leave this node only after its fsync. The first row of a counter waits, because
// its node has to give the counter an expiry that arrives later.
func (c *cell) leavesAfterSync() bool {
	if c.kind == crdt.KindCounter {
		return c.own.Birth == c.own.Seq
	}
	return c.kind == crdt.KindUsage || c.policy != nil && c.limit().Durability == ratelimit.Reserve
}

// moveOwn keeps one entry for the own row in the by-sequence index, under its newest seq. A
// collected row has none.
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

// moveSlots does so for the rows of other runs, and removes those that were collected.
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

// completeShard ends a flush that is durable.
func (t *Table) completeShard(sh *shard, k *capture) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.flushing = nil
	for _, m := range k.marks {
		if m.cell.own.Birth == m.birth || m.birth == 0 {
			marks := &m.cell.needExtra().marks
			marks.mark = max(marks.mark, m.mark)
		}
	}
	for _, c := range k.erased {
		if c.dirty == clean { // else the next flush refers to it
			t.removeLocked(sh, c)
		}
	}
}

// revertShard makes the cells of a failed flush dirty again.
func (t *Table) revertShard(sh *shard, k *capture, pushed bool) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.flushing = nil
	for _, m := range k.moved {
		if m.origin == t.node.Run {
			m.cell.ownDisk = m.disk
		} else if s := m.cell.listedSlot(m.origin); s != nil {
			s.disk = m.disk
		}
	}
	for _, d := range k.dropped {
		m := d.cell.needMore()
		m.slots = append(m.slots, d.slot)
	}
	for _, c := range k.annexed {
		c.more.annexesStale = true
	}
	for _, m := range k.marks {
		if m.cell.own.Birth == m.birth { // else it applies to an earlier generation
			marks := &m.cell.needExtra().marks
			marks.want = max(marks.want, m.mark)
		}
	}
	for _, c := range k.list {
		// The pages of this flush will not be sent. The next ones begin where these would
		// have, and need their rows.
		if !pushed && c.hasOwn() && c.own.Seq > k.base {
			c.resend = true
		}
		if c.reserves() { // the mark on disk still applies to the last generation
			c.needExtra().marks.rebirth = true
		}
		t.markDirtyLocked(sh, c)
	}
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

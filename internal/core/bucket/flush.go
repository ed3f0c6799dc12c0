package bucket

import (
	"cmp"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/storage"
)

// A flush must contain the cells as of one instant, or a crash could keep a call's charge in one
// bucket and lose it in another. But calls cannot wait while thousands of cells are encoded. So
// BeginFlush stops them only to exchange the lists of dirty cells, and reserves a sequence number
// (seq) for each cell. The cells are captured afterwards.
//
// The invariant is that a cell is captured before it changes again. Suppose that a bucket has 10
// unwritten tokens when flush 8 begins, and a call takes 5 more before the flusher has reached
// that cell. The call first captures the cell itself. Flush 8 thus has the 10, and flush 9 has the
// 5.
//
// If the commit fails, RevertFlush makes the cells dirty again. The own row in memory keeps what
// was captured. A row is a total, so flush 9 then writes 15, and a peer that has already received
// the 10 adds only 5.
//
// Publish sends changed rows to the peers without a flush, while the disk accepts nothing. Their
// cells stay dirty, so a later flush stores them.

// Flusher takes the changed cells for a flush, or their rows for peers. One flush runs at a time.
type Flusher struct {
	node   *commit.Node
	cells  *Cells
	binder *binder
	editor *editor

	urgentRows  chan struct{}
	adjustments map[string]int64 // for the next flush; see AdjustSpent
	spare       []*capture       // the memory of completed flushes
}

// Stamp is what the rows of this run depend on when they are written.
type Stamp struct {
	Time       int64  // of the rows, unix ms
	Stable     int64  // the largest stable time in any page so far, by which peers may have collected a row
	AckedByAll uint64 // the last seq that all members have for certain
	NoPeers    bool   // no page needs the rows
	// Ended has the runs that are sealed. Nobody changes the map.
	Ended map[crdt.Origin]bool
}

// Changes are the cells of one flush.
type Changes struct {
	captures    []*capture       // one for each shard with dirty cells, in the order of the shards
	adjustments map[string]int64 // see AdjustSpent
}

// keyTotal is the total of a counter at the instant of a flush.
type keyTotal struct {
	key   string
	total crdt.Total
}

// TakeDeferred adds the deferred cells to the next flush, one shard at a time.
func (fl *Flusher) TakeDeferred() {
	for i := range fl.cells.shards {
		sh := &fl.cells.shards[i]
		sh.mu.Lock()
		fl.cells.takeDeferredLocked(sh)
		sh.mu.Unlock()
	}
}

// BeginFlush takes the cells that are dirty at this instant, so later changes belong to the next
// flush. Their rows get the seqs after seq, and upto is the last of these. full states that the
// caller has called TakeDeferred. isFull reports whether the flush is a full one, which is also the
// case if one was requested since that call.
func (fl *Flusher) BeginFlush(tx commit.Tx, stamp Stamp, seq uint64, full bool) (c Changes, upto uint64, isFull bool) {
	c.adjustments, fl.adjustments = fl.adjustments, nil
	for i := range fl.cells.shards {
		fl.cells.shards[i].mu.Lock()
	}
	if fl.node.TakeFullRequest(tx) && !full {
		full = true
		for i := range fl.cells.shards {
			fl.cells.takeDeferredLocked(&fl.cells.shards[i])
		}
	}
	if full {
		fl.cells.deferred.all.Store(0)
		fl.cells.deferred.idle.Store(0)
	}
	// The dirty cells carry this generation of the flush, which is unrelated to the generation of a
	// row. After Advance, a cell that becomes dirty gets another one. So captureIfDueLocked, which
	// precedes each change, can tell whether a cell still has to be captured into sh.capturing.
	generation := generationOf(fl.node.NextFlush())
	fl.node.Advance(tx, 1)
	for i := range fl.cells.shards {
		sh := &fl.cells.shards[i]
		if len(sh.dirty) == 0 {
			continue // Most shards are clean in the flush of a single write.
		}
		k := fl.emptyCapture()
		k.shard = sh
		k.generation = generation
		k.base = seq
		k.now = tx.Now
		k.stamp = stamp
		k.full = full
		k.urgent = len(sh.urgent) > 0
		k.list, sh.dirty = sh.dirty, k.list
		sh.urgent = sh.urgent[:0]
		sh.counted = false
		// Each cell gets the seq of its position in the list, whoever captures it. With the base
		// 10, three cells get 11, 12 and 13. A cell whose own row has not changed leaves its seq
		// unused.
		seq += uint64(len(k.list))
		sh.capturing, sh.flushing = k, k
		c.captures = append(c.captures, k)
	}
	for i := range fl.cells.shards {
		fl.cells.shards[i].mu.Unlock()
	}
	return c, seq, full
}

// emptyCapture returns a capture, if possible with the memory of an earlier flush.
func (fl *Flusher) emptyCapture() *capture {
	if len(fl.spare) == 0 {
		return new(capture)
	}
	last := len(fl.spare) - 1
	k := fl.spare[last]
	fl.spare[last] = nil
	fl.spare = fl.spare[:last]
	k.reset()
	return k
}

// Capture captures the cells of a flush that no call has captured since BeginFlush.
func (fl *Flusher) Capture(c Changes) {
	for _, k := range c.captures {
		fl.editor.captureShard(k.shard, k)
	}
	c.adjustSpent()
}

// Urgent reports whether the peers should get the rows without delay, because a bucket is close to
// its limit or belongs to a strict one.
func (c Changes) Urgent() bool {
	return slices.ContainsFunc(c.captures, func(k *capture) bool { return k.urgent })
}

// OwnRows returns the number of rows that Write appends.
func (c Changes) OwnRows() (count int) {
	for i := range c.captures {
		count += len(c.captures[i].rows)
	}
	return count
}

// Write moves the captured cells into a batch, and appends their own rows. afterSync reports that
// these may leave this node only after the fsync.
func (c Changes) Write(batch *storage.Batch, rows []crdt.Entry) (_ []crdt.Entry, afterSync bool) {
	for _, k := range c.captures {
		batch.Join(&k.batch)
		rows = append(rows, k.rows...)
		afterSync = afterSync || k.afterSync
	}
	return rows, afterSync
}

// Repeated returns how many own rows the flush writes, and how many of them replace a version that
// is at most so old.
func (c Changes) Repeated(within time.Duration) (rows, repeated int) {
	for _, k := range c.captures {
		rows += len(k.ages)
		for _, age := range k.ages {
			if age <= within.Milliseconds() {
				repeated++
			}
		}
	}
	return rows, repeated
}

// Spent is what an agent used at this node between two flushes.
type Spent struct {
	Owner  string // tenant 0x00 agent
	Amount int64  // µtok; negative if more was refunded than consumed
}

// AdjustSpent corrects the usage that the next flush reports, by agent. The rows count what a hold
// takes, but only its settlement is usage. Call it at most once for a flush; the table keeps the
// map.
func (fl *Flusher) AdjustSpent(_ commit.Tx, byAgent map[string]int64) { fl.adjustments = byAgent }

// adjustSpent combines what the rows of an agent have spent and its adjustment into one amount. If
// they were reported apart, the whole held amount would be counted before the adjustment is
// subtracted.
func (c Changes) adjustSpent() {
	if len(c.adjustments) == 0 {
		return
	}
	for _, k := range c.captures {
		k.spent = slices.DeleteFunc(k.spent, func(s Spent) bool {
			amount, adjusted := c.adjustments[s.Owner]
			if adjusted {
				c.adjustments[s.Owner] = amount + s.Amount
			}
			return adjusted
		})
	}
}

// Spent calls fn with the usage that c contains.
func (c Changes) Spent(fn func(Spent)) {
	for i := range c.captures {
		for _, s := range c.captures[i].spent {
			fn(s)
		}
	}
	for owner, amount := range c.adjustments {
		fn(Spent{owner, amount})
	}
}

// Keys calls fn with each cell that the flush writes or deletes.
func (c Changes) Keys(fn func(kind crdt.Kind, key string)) {
	for i := range c.captures {
		for _, cell := range c.captures[i].list {
			fn(cell.kind, cell.key())
		}
	}
}

// Counters calls fn with each cell of crdt.KindCounter that the flush writes, and its total.
func (c Changes) Counters(fn func(key string, total crdt.Total)) {
	for i := range c.captures {
		for _, t := range c.captures[i].totals {
			fn(t.key, t.total)
		}
	}
}

// EndFlush ends a flush that is durable. With reuse, the next flush uses its memory: a busy node
// would otherwise grow the same buffers ten times a second.
func (fl *Flusher) EndFlush(c Changes, reuse bool) {
	for _, k := range c.captures {
		fl.completeShard(k.shard, k)
	}
	if reuse {
		fl.spare = append(fl.spare, c.captures...)
	}
}

// RevertFlush makes the cells of a failed flush dirty again. pushed reports that its rows were
// sent nevertheless.
func (fl *Flusher) RevertFlush(c Changes, pushed bool) {
	for _, k := range c.captures {
		fl.revertShard(k.shard, k, pushed)
	}
}

// Publishing says which rows Publish takes.
//
// Only a complete page moves the receiver's version vector. It must not pass a row that the
// receiver may lack. So a row that has left in an incomplete page, or not at all, keeps the flag
// resend until a complete page has it.
type Publishing struct {
	Stamp    Stamp
	Unsent   *Changes // also send the rows of this flush, whose pages wait for its fsync; nil = none
	Complete bool     // the pages will state that peers have everything
	Again    bool     // also send the unchanged rows that have the flag resend, under new seqs
	Last     bool     // the process ends, so rows under a reserve mark leave, too
}

// Publish takes the own rows that have changed, without a flush. They get the seqs after seq; upto
// is the last one.
func (fl *Flusher) Publish(now crdt.Instant, seq uint64, p *Publishing) (rows []crdt.Entry, spent []Spent, upto uint64) {
	k := capture{now: now, stamp: p.Stamp}
	if p.Unsent != nil {
		fl.takeUnsent(p.Unsent, &k, p.Last)
	}
	for i := range fl.cells.shards {
		seq = fl.publishShard(&fl.cells.shards[i], &k, seq, p)
	}
	return k.rows, k.spent, seq
}

// waitsForDisk reports whether the own row must not be published without a flush. The rows of
// counters and of usage always wait, because they belong to registers in the same flush, such as
// the claim of an event or the expiry of a counter.
//
// The row of a bucket waits only if it may not leave before its fsync, for example under a reserve
// mark. If the peers had an unstored row with 10 tokens, and the start after a crash charged the
// mark of 15, those 10 would count twice. Even that row leaves if last is set, which means that the
// process ends: the node may never start again, and the 10 would then be lost.
func (c *cell) waitsForDisk(last bool) bool {
	return c.kind != crdt.KindBucket || !last && c.leavesAfterSync()
}

// publishShard gives the changed rows of a shard the seqs after seq, and returns the last
// one.
func (fl *Flusher) publishShard(sh *shard, k *capture, seq uint64, p *Publishing) uint64 {
	for at, end := 0, 0; ; at = end {
		sh.mu.Lock()
		end = min(at+captureBatch, len(sh.dirty)) // the list may grow meanwhile
		for _, c := range sh.dirty[at:end] {
			consumed, refunded := c.pending()
			// A row leaves if it has unwritten amounts, or if it must be sent again. A cell is void
			// if its agent or counter was deleted, and its unwritten amounts then do not count.
			changed := consumed|refunded != 0 && !c.void
			if !changed && !(p.Again && c.resend && c.hasOwn()) || c.waitsForDisk(p.Last) {
				continue
			}
			seq++
			fl.cells.writeOwnRow(k, c, seq)
			// After an incomplete page, the next complete session must contain the row again.
			c.resend = !p.Complete
		}
		last := end == len(sh.dirty)
		sh.mu.Unlock()
		if last {
			return seq
		}
	}
}

// takeUnsent adds the rows of a flush whose pages wait for its fsync, under the seqs that they have
// already. If a row has changed again, publishShard adds that version under a later seq. A row is a
// total, so a peer that receives both versions counts nothing twice.
func (fl *Flusher) takeUnsent(unsent *Changes, k *capture, last bool) {
	for _, taken := range unsent.captures {
		sh := taken.shard
		sh.mu.Lock()
		for _, c := range taken.list {
			// The flush has numbered its rows after base. A cell with an earlier seq was dirty for
			// another reason than a change of its own row.
			if c.hasOwn() && c.own.Seq > taken.base && !c.waitsForDisk(last) {
				k.rows = append(k.rows, crdt.Entry{Kind: c.kind, Key: taken.keys.of(c), Row: c.own})
			}
		}
		sh.mu.Unlock()
	}
}

// UnstoredRows returns the own rows that were published but may not be on the disk yet, with seqs
// after from and up to upto, in the order of these seqs. pushed is the seq up to which complete
// pages have covered this run. last is as in Publishing.
func (fl *Flusher) UnstoredRows(from, upto, pushed uint64, last bool) (rows []crdt.Entry) {
	for i := range fl.cells.shards {
		sh := &fl.cells.shards[i]
		sh.mu.Lock()
		for _, list := range sh.unsaved() {
			for _, c := range list {
				// Only a row that has left already, or may leave now, belongs in the result.
				// Suppose that pushed is 20. A row with the seq 18 was in a complete page, unless
				// it has the flag resend: the complete pages have then omitted it, because it waits
				// for the disk, and a flush will give it a new seq. A row with the seq 22 was in no
				// complete page, and is included unless it waits for the disk.
				sent := !c.resend
				if c.own.Seq > pushed {
					sent = !c.waitsForDisk(last)
				}
				if sent && c.hasOwn() && c.own.Seq > from && c.own.Seq <= upto {
					rows = append(rows, crdt.Entry{Kind: c.kind, Key: c.key(), Row: c.own})
				}
			}
		}
		sh.mu.Unlock()
	}
	slices.SortFunc(rows, func(a, b crdt.Entry) int { return cmp.Compare(a.Seq(), b.Seq()) })
	// A cell can be both in the running flush and dirty again, so its row may be listed twice.
	return slices.CompactFunc(rows, func(a, b crdt.Entry) bool { return a.Seq() == b.Seq() })
}

// completeShard ends a flush that is durable.
func (fl *Flusher) completeShard(sh *shard, k *capture) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.flushing = nil
	for _, m := range k.marks {
		// The mark is on the disk, so calls may rely on it from now on. But it counts from the
		// start of its generation. If that generation has ended since the capture, the mark would
		// cover its tokens a second time. A mark with the birth 0 was written while there was no
		// row, so it has covered nothing yet, and applies to the first generation.
		if m.cell.own.Birth == m.birth || m.birth == 0 {
			marks := &m.cell.needExtra().marks
			marks.mark = max(marks.mark, m.mark)
		}
	}
	for _, c := range k.erased {
		// The flush has deleted the cell on the disk. If the cell has become dirty again, the next
		// flush refers to it, so it stays in memory.
		if c.dirty == clean {
			fl.cells.removeLocked(sh, c)
		}
	}
}

// revertShard makes the cells of a failed flush dirty again.
func (fl *Flusher) revertShard(sh *shard, k *capture, pushed bool) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.flushing = nil
	// The index on the disk still lists each row under its former seq.
	for _, m := range k.moved {
		if m.origin == fl.node.Run {
			m.cell.ownDisk = m.disk
		} else if s := m.cell.listedSlot(m.origin); s != nil {
			s.disk = m.disk
		}
	}
	// The rows that the flush would have deleted are still on the disk.
	for _, d := range k.dropped {
		m := d.cell.needMore()
		m.slots = append(m.slots, d.slot)
	}
	// The next flush must write the annexes again.
	for _, c := range k.annexed {
		c.more.annexesStale = true
	}
	for _, m := range k.marks {
		// The mark has not been raised, so no call has relied on it. The next flush asks for it
		// again, unless it belongs to an earlier generation of the row. A call that needs a higher
		// mark then asks for one itself.
		if m.cell.own.Birth == m.birth {
			marks := &m.cell.needExtra().marks
			marks.want = max(marks.want, m.mark)
		}
	}
	for _, c := range k.list {
		// If the pages of this flush were not sent, the next pages begin where these would have
		// begun, and need their rows.
		if !pushed && c.hasOwn() && c.own.Seq > k.base {
			c.resend = true
		}
		// The failed flush may have begun a new generation of the row, while the mark on the disk
		// still refers to the last one. The flag rebirth makes the next flush write the mark again.
		if c.reserves() {
			c.needExtra().marks.rebirth = true
		}
		fl.cells.markDirtyLocked(sh, c)
	}
}

// DeleteMarks makes the batch of a flush delete all reserve marks. After an error, some may stay.
//
// The rows in that batch must have everything that the marks stand for, or a crash would forget
// admitted calls. That holds for the last flush of a clean stop, and for the flush in which a start
// charges the marks. The store does not list the marks that this batch raises, so the loop deletes
// those.
func (fl *Flusher) DeleteMarks(c Changes, batch *storage.Batch) error {
	for i := range c.captures {
		for _, raised := range c.captures[i].marks {
			batch.DeleteHighWater(raised.cell.key())
		}
	}
	return fl.node.Store.HighWaters(func(key string, _ storage.HighWater) bool {
		batch.DeleteHighWater(key)
		return true
	})
}

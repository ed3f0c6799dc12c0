package bucket

import (
	"sync"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// A row has the sum of what one run has consumed under a key, and a peer adds only the difference
// from the row that it has. But each node deletes idle rows at its own time, and keeps only their
// total.
//
// Suppose that A's row has 50 tokens and has been idle for a day. B has deleted it, and C has not.
// A now admits 5 more. If A continued the row and sent 55, C would add 5, but B would add 55. So A
// begins a new generation of the row, with a higher birth and only the 5. Both B and C add a new
// generation in full, and count 55.
//
// The invariant is that a run never continues a row that a peer may have deleted. A run announces a
// stable time that only grows. A row is Outdated once that time is a whole row life, usually a day,
// past the row's last change. A peer deletes a row of a live run only if it is outdated by a stable
// time that the peer has received. The writer tests the same with the largest one that it has sent,
// so it finds the row outdated no later than any peer.
//
// A new generation replaces the old row, so a peer that had only 30 of the 50 would never count the
// other 20. The run therefore holds its stable time back, so that no row of the usual life becomes
// outdated while a member lacks it. A row with a shorter life may: its agent keeps no lifetime
// total, and its bucket has refilled by then; see rowlife.go.

// writeOwnRow adds the pending increments to the own row. It begins a new generation of the
// row if peers may have collected the present one.
//
// It also begins one if a count would pass crdt.MaxCounter. That must wait until all members have
// acknowledged the row's seq, because the new generation replaces the row. seq is the sequence
// number of this change, and becomes the birth of a new generation.
//
// A reserve mark counts from the start of the generation, so it moves with each new one.
func (cs *Cells) writeOwnRow(k *capture, c *cell, seq uint64) {
	consumed, refunded := c.pending()
	if row := &c.own; !c.hasOwn() {
		cs.beginOwnRow(c, seq)
	} else if Outdated(k.stamp.Stable, row, cs.rowLife(c)) ||
		row.Seq <= k.stamp.AckedByAll && max(row.Consumed+consumed, row.Refunded+refunded) > crdt.MaxCounter {
		if c.reserves() {
			c.needExtra().marks.rebase(row.Consumed)
		}
		cs.noteDropped(c, cs.node.Run, row.Seq)
		cs.beginOwnRow(c, seq)
		cs.stats.births.Add(1)
	}
	// An agent's usage is reported only from its own bucket, or a call would count once for each of
	// its limits.
	spends := c.kind == crdt.KindBucket && consumed != refunded && (c.policy == nil || !c.policy.Limited)
	var key string
	if spends || !k.stamp.NoPeers {
		key = k.keys.of(c)
	}
	if spends {
		k.spent = append(k.spent, Spent{ownerOf(key), int64(consumed - refunded)})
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
	}
	k.ages = append(k.ages, age)
	if c.leavesAfterSync() {
		k.afterSync = true
	}
}

// beginOwnRow begins a generation of the own row. A reserve mark on disk names the previous
// generation, so rebirth makes the flush write the mark again, together with the row.
func (cs *Cells) beginOwnRow(c *cell, seq uint64) {
	c.own = crdt.Row{Birth: seq}
	cs.noteNewRow(c)
	if c.reserves() {
		c.needExtra().marks.rebirth = true
	}
}

// TakeDropped returns the rows that were dropped since the last call. After Capture, they include
// all rows that the flush removes from the disk.
func (cs *Cells) TakeDropped() (seqs crdt.VersionVector) {
	cs.dropped.mu.Lock()
	defer cs.dropped.mu.Unlock()
	seqs, cs.dropped.seqs = cs.dropped.seqs, nil
	return seqs
}

// leavesAfterSync reports whether the own row may leave this node only after its fsync. The first
// row of a counter waits, because its node must still know of that row after a crash: it has to
// apply an expiry of the counter that arrives later.
func (c *cell) leavesAfterSync() bool {
	if c.kind == crdt.KindCounter {
		return c.own.Birth == c.own.Seq
	}
	if c.kind == crdt.KindUsage || c.policy == nil {
		return c.kind == crdt.KindUsage
	}
	// A crash must not change a prepaid balance or its allowance. Peers would count
	// the row of a call that the crash has left without an answer. Under a reserve mark, the start
	// after a crash charges all that the stored row lacks, so tokens that the peers already had
	// would count twice.
	isCredit := c.policy.Rule != nil && c.policy.Rule.SyncsCredit()
	isAllowanceWithoutRule := c.policy.CountsOnly && crdt.MayBeAllowance(c.borrowKey())
	return isCredit || isAllowanceWithoutRule || c.limit().Durability == ratelimit.Reserve
}

// droppedRows has, for each run, the greatest seq of a row that has lately left its cell, by
// collection or for a new generation. Only the total of the cell still contains such a row.
type droppedRows struct {
	mu   sync.Mutex
	seqs crdt.VersionVector
}

func (d *droppedRows) note(run crdt.Origin, seq uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.seqs == nil {
		d.seqs = make(crdt.VersionVector)
	}
	d.seqs[run] = max(d.seqs[run], seq)
}

// forgetOwn deletes the own row. The rest of a reserve mark applies to the next one.
func (c *cell) forgetOwn() {
	if c.reserves() {
		c.needExtra().marks.rebase(c.own.Consumed)
	}
	c.own = crdt.Row{}
}

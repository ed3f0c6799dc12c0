package bucket

import (
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/ratelimit"
)

// A bucket refills while a hold is open, so that a long call does not delay the next one. Tokens
// that the refill has replaced must not return a second time: an agent could otherwise save up
// holds, and get a full bucket with each one that it cancels.
//
// The invariant is that a hold leaves the level that the bucket would have if the hold had taken
// only its used amount from the start. The unused tokens would have raised all levels since then,
// but never above the capacity. So they return up to the smallest deficit (capacity − level) of
// that time. A bucket that stayed in use gets all of them back, however long the call took.
//
// Suppose that a full bucket of 100 refills 1 token a second, and a hold takes 60. After 50 s, the
// level is 90, a call takes 30, and the hold is cancelled. Without the hold, the level would now
// be 70. The smallest deficit was 10, so 10 tokens return, and not 60.
//
// Suppose that the hold is A's, and that B has admitted the call of 30. A's row has a refund of 60,
// because the rows count what was used. B adds that row to its own level of 60, which stops at 100
// with an overflow of 20. B then learns that the refund belongs to a hold, of which the refill has
// replaced 50 tokens. It takes those 50, less the overflow, and ends at 70.
//
// A node keeps the invariant only as far as its history reaches. The history begins with the first
// hold that the node opens or sees returning, and has only the node's own calls. Without the entry
// for the smallest deficit, too much returns, but never more than fills the bucket.
//
// A window needs no such history, because the time of a hold says whether its tokens still count;
// see ratelimit.Bucket.RefundTakenAt. A window uses the type deficits only for the overflow.

// deficits is the history that finds the smallest deficit of a bucket since any instant. It
// survives an eviction, but not a restart; see runstate.go.
type deficits struct {
	lows []deficit // ascending in both time and amount

	// overflow is what the refunds of peers could not add to the level, because the bucket was
	// full. overflowAt is when that last happened, in mono ns.
	overflow, overflowAt int64
}

// deficit is what a bucket lacked at an instant.
type deficit struct{ at, amount int64 }

const (
	// maxLows bounds the history. Beyond it, holds of about the same age share an entry.
	maxLows = 16
	// overflowLife is the longest time between the arrival of a peer's row with a refund, and of
	// the peer's record of the hold to which that refund belongs.
	overflowLife = time.Second
)

// note adds the deficit before a call takes tokens. Only then can the deficit be at a minimum.
func (d *deficits) note(mono, amount int64) {
	amount = max(amount, 0)
	for len(d.lows) > 0 && d.lows[len(d.lows)-1].amount >= amount {
		d.lows = d.lows[:len(d.lows)-1]
	}
	if len(d.lows) > 0 && d.lows[len(d.lows)-1].at >= mono {
		return // Every hold that would see this entry sees the smaller one.
	}
	if len(d.lows) == maxLows {
		d.dropClosest()
	}
	d.lows = append(d.lows, deficit{mono, amount})
}

// dropClosest drops the entry whose neighbours differ least. A hold that would have seen this entry
// sees the next, larger one, and may return too much: of 10, 12 and 15, dropping 12 lets it return
// 15. That error stays below a seventh of the largest deficit, because the 16 entries contain 7
// such gaps that do not overlap, and these add up to at most the largest deficit.
func (d *deficits) dropClosest() {
	gap := func(i int) int64 { return d.lows[i+1].amount - d.lows[i-1].amount }
	closest := 1
	for i := 2; i < len(d.lows)-1; i++ {
		if gap(i) < gap(closest) {
			closest = i
		}
	}
	d.lows = slices.Delete(d.lows, closest, closest+1)
}

// admit returns how much of n a hold may return that was opened at the instant since. That is the
// smallest deficit after that instant, but no less than least and no more than n. The entries
// ascend, so the first later one is the smallest. Without a later one, admit allows all of n, and
// only the capacity bounds the return.
//
// admit then changes the history as if the hold had never taken that much. If the later deficits
// were 10 and 25, and 10 return, they become 0 and 15, so a second hold cannot return the same 10.
func (d *deficits) admit(since, n, least int64) int64 {
	first := slices.IndexFunc(d.lows, func(low deficit) bool { return low.at > since })
	if first < 0 {
		return n
	}
	n = min(n, max(d.lows[first].amount, least))
	later := d.lows[first:]
	d.lows = d.lows[:first]
	for _, low := range later { // note writes no further than the entry that was just read
		d.note(low.at, low.amount-n)
	}
	return n
}

// refills reports whether a cell is a bucket with a level. Under a strict limit, that level is
// this node's rights.
func (c *cell) refills() bool {
	if !c.policy.Strict {
		return !c.policy.CountsOnly
	}
	return c.strictKind() == escrow.Refilling
}

// keepDeficits starts the history of a bucket that holds take from. Other buckets need none.
func (c *cell) keepDeficits() {
	if c.extra().deficits == nil && c.refills() && !c.isWindow() {
		c.needExtra().deficits = new(deficits)
	}
}

// noteDeficitLocked notes the deficit that a bucket with a level of its own had before a call. The
// call has already taken its n: a level of 60 of 100 after a call of 30 gives the deficit 10.
func (t *Table) noteDeficitLocked(c *cell, now crdt.Instant, n int64) {
	if d := c.extra().deficits; d != nil && !c.policy.CountsOnly && !c.isWindow() {
		d.note(now.Mono, c.limit().Capacity-c.bucket.Level(now.Mono, c.limit(), t.View())-n)
	}
}

// noteRightsDeficit is noteDeficitLocked for the rights to a strict limit.
func (c *cell) noteRightsDeficit(s *escrow.Account, now crdt.Instant, n int64) {
	if d := c.extra().deficits; d != nil && s.Kind() == escrow.Refilling {
		d.note(now.Mono, s.Capacity()-s.Left(now.Mono)-n)
	}
}

// returnable returns how much of n a hold that was opened at an instant may add to the level of a
// bucket.
func (c *cell) returnable(now crdt.Instant, since, n int64) int64 {
	if !c.refills() || c.isWindow() {
		return n
	}
	c.keepDeficits()
	// The history is not exact around the start of a hold, and may show too small a deficit. But
	// the refill cannot have replaced more than it has added. At 1 token a second, a hold of 60
	// that is cancelled after 10 s returns at least 50.
	refilled := escrow.MulDiv(c.limit().PerSecond(), max(now.Mono-since, 0), int64(time.Second))
	return c.more.deficits.admit(since, n, n-refilled)
}

// Opening is when a hold was opened.
type Opening struct {
	Since  int64 // mono ns at which this process has learnt of the hold
	WallMS int64 // by the clock of its opener
}

// takenAt returns the instant of the opening in mono ns, also if that was before this process
// began. Both wall times are rounded down, so they give that instant only within a millisecond.
//
// A sliding window looks for the first entry from that instant on, so it gets the earliest possible
// one. A fixed window must tell on which side of its beginning the hold lies. It gets Since if that
// is a possible instant, because Since is exact on the node that has opened the hold.
func (o Opening) takenAt(now crdt.Instant, l *ratelimit.Limit) int64 {
	byWall := monoOf(now, o.WallMS)
	earliest, latest := byWall-int64(time.Millisecond), byWall+int64(time.Millisecond)
	switch {
	case l.Period == 0:
		return earliest
	case earliest < o.Since && o.Since < latest:
		return o.Since
	}
	return byWall
}

// BookHold is Book for the change of a hold. The rows get the whole difference, whatever the level
// gets.
func (t *Table) BookHold(now crdt.Instant, key string, diff int64, opened Opening) error {
	return t.book(now, key, diff, func(c *cell) (gain, takenAt int64) {
		if c.policy.CountsOnly {
			return 0, unknownInstant // the rights to a strict limit return with SpendHoldRights
		}
		return c.returnable(now, opened.Since, -diff), opened.takenAt(now, c.limit())
	})
}

// SpendHoldRights applies the change of a hold to this node's rights. A positive diff spends
// further rights, and a negative diff returns the rest of the hold. since is when the hold was
// opened, in mono ns.
func (t *Table) SpendHoldRights(now crdt.Instant, key string, diff, since int64) error {
	if diff >= 0 {
		return t.SpendRights(now, key, diff)
	}
	return t.editor.edit(now, crdt.KindBucket, key, lookup{}, func(sh *shard, c *cell) bool {
		t.editor.bindIfDueLocked(sh, c, now)
		// An operator can have the budgets divided again. Each node then reads the rows, and takes
		// its part of what they leave. If A cancels an older hold of 90 before B reads, B's part
		// already includes some of the 90, so A must not get them all back, too. Until all readings
		// are final, the rest of a hold that was opened up to the instant t.strict.withheld
		// therefore does not return; see WithholdRests.
		isWithheld := t.WithholdsRests() && since <= t.strict.withheld.Load()
		// A dormant account belongs to a strict budget that was deleted. All its open holds have
		// spent rights, so their rests return although the cell is no longer strict.
		if s := c.strict(); s != nil && s.Dormant() && !isWithheld {
			s.ReturnRest(-diff)
			return true
		}
		switch {
		case !c.policy.Strict:
		// Rights that refill get only what the refill has not replaced. A budget gets the whole
		// rest.
		case c.strictKind() != escrow.Periodic:
			t.adjustRights(now, c, -c.returnable(now, since, -diff))
		case !isWithheld:
			t.strict.noteUse()
			t.binder.strictOf(c, now).ReturnRest(-diff)
		}
		return c.policy.Strict
	})
}

// ObserveHoldReturn corrects the level for a hold of which a peer has returned n. The row of the
// peer adds all of n to the level, before or after this call. So this call takes away what the
// refill has already replaced. returnedMS is when the peer has stored the return, in unix ms.
func (t *Table) ObserveHoldReturn(now crdt.Instant, key string, n int64, opened Opening, returnedMS int64) error {
	return t.editor.edit(now, crdt.KindBucket, key, lookup{}, func(sh *shard, c *cell) bool {
		t.editor.bindIfDueLocked(sh, c, now)
		if c.policy.CountsOnly {
			return false
		}
		if c.isWindow() {
			t.correctWindowLocked(c, now, n, opened, returnedMS)
		} else {
			replaced := n - c.returnable(now, opened.Since, n)
			c.bucket.Charge(now.Mono, c.limit(), t.View(), c.withoutOverflow(now, replaced))
		}
		// The correction must reach the disk before an eviction. Usually, the peer's row has just
		// arrived, and the flush that writes the row is early enough.
		return c.dirty == clean
	})
}

// correctWindowLocked is ObserveHoldReturn for a window. The refund in the peer's row names no
// instant, so it counts for the newest tokens. Charge puts that amount back. RefundTakenAt then
// returns it as of the hold's opening, unless the window has moved past that instant.
//
// After a partition, this node learns at once of all holds of that time. Their refunds have not
// raised the present window, and charging them would empty it. That is so if a hold arrives together
// with its return, because the row then has only the used amount. It is also so if the return is
// older than the window.
func (t *Table) correctWindowLocked(c *cell, now crdt.Instant, n int64, opened Opening, returnedMS int64) {
	l, view := c.limit(), t.View()
	began := c.bucket.WindowBegan(now.Mono, l, view)
	arrivesWithItsReturn := opened.Since >= now.Mono
	if arrivesWithItsReturn || monoOf(now, returnedMS) < began {
		return
	}
	takenAt := opened.takenAt(now, l)
	if l.Period > 0 && takenAt >= began {
		return // A fixed window does not order its tokens, so the row has done all.
	}
	c.bucket.Charge(now.Mono, l, view, c.withoutOverflow(now, n))
	c.bucket.RefundTakenAt(now.Mono, l, view, n, takenAt)
}

// withoutOverflow returns n, less what recent refunds of peers could not add to the level. It uses
// that overflow up.
func (c *cell) withoutOverflow(now crdt.Instant, n int64) int64 {
	if d := c.extra().deficits; d != nil && now.Mono-d.overflowAt <= overflowLife.Nanoseconds() {
		lost := min(n, d.overflow)
		d.overflow -= lost
		n -= lost
	}
	return n
}

// noteOverflowLocked notes how much of a peer's refund will not fit into a bucket.
func (t *Table) noteOverflowLocked(c *cell, now crdt.Instant, refund int64) {
	if refund > 0 && c.isWindow() && c.extra().deficits == nil {
		c.needExtra().deficits = new(deficits)
	}
	d := c.extra().deficits
	if d == nil || refund <= 0 {
		return
	}
	if now.Mono-d.overflowAt > overflowLife.Nanoseconds() {
		d.overflow = 0
	}
	const most = 1 << 61 // above every amount of a hold, and the sum cannot overflow
	room := c.limit().Capacity - c.bucket.Level(now.Mono, c.limit(), t.View())
	if refund > room {
		d.overflow = min(d.overflow+min(refund-room, most), most)
		d.overflowAt = now.Mono
	}
}

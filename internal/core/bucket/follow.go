package bucket

import (
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// An edge node has a table that is never flushed, and so has no rows. It reports what it has
// admitted to a full node, with TakeAdmitted. The full node sends gauges back, each of which says
// how much of one bucket is used in the whole cluster.
//
// A gauge is out of date when it arrives. The invariant is that following it erases nothing that
// the edge node has admitted. Suppose that a gauge shows 40 tokens as used. The edge node has
// reported 5 that the gauge does not contain yet, and has admitted 3 more since that report. It
// sets the bucket to 48 used. With 40, it would admit those 8 tokens again.
//
// Here, the pendingConsumed of a cell is what it has admitted since the last report, and the cell
// is dirty until TakeAdmitted has visited it. A limit counts as eventual only if a decision needs
// nothing but the use of its bucket: no other node, pool or disk.

// Eventual returns the plan of a request, nil if its inline limit decides alone, and reports whether gauges
// suffice to decide it. A limit that refills and has warnings needs more, because only a decision
// notices that it has reached one.
func (gs *Gauges) Eventual(q *ratelimit.Request) (plan *ratelimit.Plan, ok bool) {
	table := gs.binder.policies.Load().Table(q.Tenant)
	if table.InlineDecidesAlone(q) {
		return nil, fitsGauge(&q.Inline)
	}
	c, _ := table.Lookup(q.Agent)
	if gs.binder.appliesBeside(q, c) && !fitsGauge(&q.Inline) {
		return c.Plan, false
	}
	// The plan lists the agent's limits. A rule without Compiled is the agent's own bucket, which
	// the last line checks.
	for _, r := range c.Plan.Rules {
		if r.Compiled != nil && r.Unit != ratelimit.Concurrency && (!eventual(r.Compiled) || r.Budget == nil && len(r.WarnAt) > 0) {
			return c.Plan, false
		}
	}
	return c.Plan, eventual(c)
}

// WouldDeny reports whether a request would be denied now. It takes nothing.
func (t *Table) WouldDeny(now crdt.Instant, q *ratelimit.Request) bool {
	var d ratelimit.Decision
	return t.Stops.Of(q.Tenant, q.Agent) != nil || t.look(now, q, &d) == nil && !d.Allowed
}

// Admitted is what a bucket has admitted.
type Admitted struct {
	Key    string
	Amount int64
	Used   int64 // of the bucket afterwards, as this table sees it; 0 if that is negligible
}

// TakeAdmitted returns what up to most buckets have admitted since they were last taken. more
// reports that others are left.
func (gs *Gauges) TakeAdmitted(now crdt.Instant, most int) (taken []Admitted, more bool) {
	var keys keyArena
	var r Reading
	for i := range gs.cells.shards {
		sh := &gs.cells.shards[i]
		sh.mu.Lock()
		// The oldest changes of each shard go first, so that no bucket waits for ever.
		n := min(len(sh.dirty), max((most-len(taken))/(len(gs.cells.shards)-i), 1))
		for _, c := range sh.dirty[:n] {
			c.dirty = clean
			if c.void {
				gs.cells.removeLocked(sh, c)
			} else if c.pendingConsumed > 0 {
				a := Admitted{Key: keys.of(c), Amount: int64(min(c.pendingConsumed, crdt.MaxCounter))}
				// A use of at most 5 % of the limit counts as negligible.
				// The full node compares any other use with its own figure, and sends a gauge if
				// this table counts too much.
				if gs.read(c, now, &r) && r.Used > r.Size/20 {
					a.Used = r.Used
				}
				taken, c.pendingConsumed = append(taken, a), 0
			}
		}
		sh.dirty = append(sh.dirty[:0], sh.dirty[n:]...)
		more = more || len(sh.dirty) > 0
		sh.mu.Unlock()
	}
	return taken, more
}

// Follow sets a bucket to a gauge that a node has read ageMS before its clock showed wallMS. What
// the bucket has admitted since TakeAdmitted counts in addition, and so does unseen, which was
// taken and is not in the gauge.
func (gs *Gauges) Follow(now crdt.Instant, g *Gauge, wallMS, ageMS, unseen int64) error {
	if gs.epochs.Deleted(g.Key) {
		return nil
	}
	return gs.editor.edit(now, crdt.KindBucket, g.Key, lookup{create: true}, func(sh *shard, c *cell) bool {
		gs.editor.bindIfDueLocked(sh, c, now)
		own := min(c.pendingConsumed+uint64(unseen), crdt.MaxCounter)
		switch {
		case c.policy.CountsOnly:
			c.setTotal(crdt.Total{}.Add(crdt.Delta{Consumed: uint64(g.Used) + own}))
		// A gauge from before the bucket's last reset is ignored.
		case g.Reset >= c.extra().reset:
			// The gauge contains its reset. Note that reset as applied, because it may also arrive
			// on its own later, and must not fill the bucket again.
			c.followReset(now, g.Reset)
			// A fixed window has a Period. Its gauge is dated by the sender's clock, so that the
			// use of one window does not empty the next. Any other limit needs only the gauge's
			// age.
			if c.limit().Period == 0 {
				wallMS = now.Wall
			}
			c.bucket = bucketAt(now, c.limit(), g.Used, wallMS-ageMS)
			c.bucket.Charge(now.Mono, c.limit(), nil, int64(own))
		}
		return false
	})
}

// Relieve lowers the used amount of each bucket to at most the result of most, plus what the
// bucket has admitted since TakeAdmitted. most must not call the table.
//
// An edge node calls it after it has loaded all gauges anew, because an earlier gauge may have
// shown a use that was refunded since. A bucket that has got no new gauge has used at most a tenth
// of its limit. If most is therefore 10, and the bucket shows 50, of which 3 are not reported yet,
// it shows 13 afterwards.
func (gs *Gauges) Relieve(now crdt.Instant, most func(*Reading) int64) {
	for i := range gs.cells.shards {
		gs.eachResident(i, now, func(_ *shard, c *cell, r *Reading) {
			if r == nil {
				return
			}
			switch excess := r.Used - int64(c.pendingConsumed) - most(r); {
			case excess <= 0:
			case r.Limit == nil:
				c.setTotal(crdt.Total{}.Add(crdt.Delta{Consumed: uint64(r.Used - excess)}))
			default:
				c.bucket = bucketAt(now, r.Limit, r.Used-excess, now.Wall)
			}
		})
	}
}

// The times without a call after which a bucket leaves memory: if it is full, and if it is a
// budget with little use.
const (
	fullIdle   = 30 * time.Second
	budgetIdle = 10 * time.Minute
)

// DropIdle removes the buckets that a new one can replace, from one shard. The caller increases
// round with each call.
func (gs *Gauges) DropIdle(now crdt.Instant, round int) {
	gs.eachResident(round%len(gs.cells.shards), now, func(sh *shard, c *cell, r *Reading) {
		idle := tickOf(now.Mono) - c.used
		switch {
		case c.dirty != clean || idle <= tickOf(fullIdle.Nanoseconds()):
		// A bucket may go if no limit depends on it, or if it is full. A budget, which has no
		// Limit, may also go with less than 1 % used, if it has long been idle and has no rollover.
		// Most exceeds Size if unused amounts roll over from earlier periods. The cell is clean, so
		// its use has been reported. This table then counts less than 1 % too little, within the
		// tenth by which the full node lets it err before it sends a gauge.
		case r == nil, r.Used <= 0, r.Limit == nil && r.Most == r.Size && r.Used < r.Size/100 && idle > tickOf(budgetIdle.Nanoseconds()):
			gs.cells.removeLocked(sh, c)
		}
	})
}

// eachResident calls fn with the buckets of a shard. The reading is nil if no eventual limit
// depends on the bucket.
func (gs *Gauges) eachResident(index int, now crdt.Instant, fn func(*shard, *cell, *Reading)) {
	sh := &gs.cells.shards[index]
	sh.mu.Lock()
	defer sh.mu.Unlock()
	var r Reading
	for number := range sh.slab.next {
		c := sh.slab.at(number)
		if c.kind != crdt.KindBucket || c.void {
			continue
		}
		gs.editor.bindIfDueLocked(sh, c, now)
		if gs.read(c, now, &r) {
			fn(sh, c, &r)
		} else {
			fn(sh, c, nil)
		}
	}
}

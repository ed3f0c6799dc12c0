package replica

import (
	"math"
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/rights"
	"github.com/openclaw/clawd/ratelimit"
)

// strictCell has the rights of this node to one strict limit. The rows of its bucket only count what
// was consumed.
type strictCell struct {
	shares *rights.Shares
	bound  uint32 // generation of the policies
	kind   strictKind
	unit   int64
	seed   uint64

	bucket rights.Bucket // of a refilling limit

	// Of the other kinds.
	part   int64
	stock  rights.Stock
	roster uint64 // in which places were transferred
	budgetRights

	gather    *Gather // the last one
	quiet     int64   // mono ns: until then, the other nodes have too little
	ahead     int64   // mono ns: until then, no question in the background
	fruitless uint8   // questions in a row that brought nothing
	elsewhere []ratelimit.Holder
	asked     int64 // mono ns when the last question ended; 0 = never
}

// strictKind reports how rights come back.
type strictKind uint8

const (
	refilling  strictKind = iota
	periodic              // with the next period of a budget
	concurrent            // when a hold ends
)

// kindOf returns the kind of a bucket's limit, and the smallest amount that a call takes of it.
func kindOf(c *cell) (kind strictKind, unit int64) {
	rule := c.policy.Rule
	switch {
	case rule == nil:
		return refilling, ratelimit.Token
	case rule.Budget != nil:
		kind = periodic
	case rule.Unit == ratelimit.Concurrency:
		kind = concurrent
	}
	if rule.Unit == ratelimit.Money {
		return kind, 1
	}
	return kind, ratelimit.Token
}

// strictTable is what all strict limits of this node share.
type strictTable struct {
	shares    atomic.Pointer[rights.Shares]
	startMono int64
	gathers   gathers

	deniedElsewhere, deniedNoRights atomic.Uint64
}

func (s *strictTable) init(now Instant) {
	s.startMono = now.Mono
	s.shares.Store(&rights.Shares{})
	s.gathers.init()
}

func (c *cell) strict() *strictCell {
	if c.more == nil || c.more.rare == nil {
		return nil
	}
	return c.more.strict
}

// strictOf returns the rights to the strict limit that a bucket belongs to, by the present shares and
// policies. Called with the shard locked and the policy bound.
func (t *cellTable) strictOf(c *cell, now Instant) *strictCell {
	shares, s := t.strict.shares.Load(), c.strict()
	if s != nil && s.shares == shares && s.bound == c.bound {
		return s
	}
	kind, unit := kindOf(c)
	if s == nil || s.kind != kind {
		s = t.newStrict(c, shares, now)
		c.needRare().strict = s
	}
	s.unit = unit
	s.follow(c, shares)
	return s
}

// bindRights follows a change of a bucket's policy. It comes before any consumption under the new one, so that a budget
// knows what was consumed without rights.
func (t *cellTable) bindRights(c *cell, now Instant) {
	switch s := c.strict(); {
	case c.policy.Strict:
		if kind, _ := kindOf(c); kind == periodic || c.present || s != nil {
			t.strictOf(c, now)
		}
	case s != nil && s.kind == periodic && !s.paused:
		s.paused, s.pausedAt = true, c.spent()
	}
}

// newStrict begins the state of a bucket without a record of its rights.
func (t *cellTable) newStrict(c *cell, shares *rights.Shares, now Instant) *strictCell {
	s := emptyStrict(c)
	if s.shares = shares; s.kind != refilling {
		s.before, c.present = c.spent(), false
		return s
	}
	l := shares.Limit(c.limit(), s.unit, s.seed)
	level := shares.Fill(now.Mono, c.limit(), s.unit, s.seed)
	if c.present { // the limit was eventual until now, and this is what its nodes had left together
		left := c.bucket.Level(now.Mono, c.limit(), t.view.Load())
		level, c.present = min(level, mulDiv(max(left, 0), l.Capacity, c.limit().Capacity)), false
	}
	s.bucket = rights.NewBucket(now.Mono, level, l)
	return s
}

func emptyStrict(c *cell) *strictCell {
	key := c.key()
	s := &strictCell{seed: xxh3.HashString(key)}
	s.kind, s.unit = kindOf(c)
	if k, err := crdt.ParseBucketKey(key); err == nil {
		s.start = k.Limit.Start * 1000
	}
	return s
}

// follow applies changed shares, or a changed policy.
func (s *strictCell) follow(c *cell, shares *rights.Shares) {
	earlier := s.shares
	s.shares, s.bound, s.quiet, s.fruitless = shares, c.bound, 0, 0
	switch s.kind {
	case refilling:
		shares.Follow(&s.bucket, earlier, c.limit(), s.unit, s.seed)
	case periodic:
		s.divideBudget(c)
	case concurrent:
		s.dividePlaces(c)
	}
}

// mulDiv returns a·b/c rounded down, for a, b ≥ 0. It saturates, and is 0 unless c is positive.
func mulDiv(a, b, c int64) int64 {
	if c <= 0 {
		return 0
	}
	hi, lo := bits.Mul64(uint64(a), uint64(b))
	if hi >= uint64(c) {
		return math.MaxInt64
	}
	q, _ := bits.Div64(hi, lo, uint64(c))
	return int64(min(q, math.MaxInt64))
}

func (s *strictCell) left(mono int64) int64 {
	switch {
	case s.kind == refilling:
		return s.bucket.Left(mono)
	case s.part == rights.Closed:
		return 0
	}
	return s.stock.Left(s.part)
}

// capacity is this node's part.
func (s *strictCell) capacity() int64 {
	if s.kind != refilling {
		return max(s.part, 0)
	}
	return s.bucket.Capacity()
}

// charge spends n, into debt if necessary.
func (s *strictCell) charge(mono, n int64) {
	if s.kind != refilling {
		s.stock.Used += n
		return
	}
	s.bucket.Charge(mono, n)
}

// giveBack returns n that this node has spent.
func (s *strictCell) giveBack(mono, n int64) {
	if s.kind != refilling {
		s.stock.Used -= min(n, s.stock.Used+s.before)
		return
	}
	s.bucket.Return(mono, n)
}

// full reports whether a bucket without a record would have the same rights.
func (s *strictCell) full(mono int64) bool {
	return s.kind == refilling && s.gather == nil && s.bucket.Left(mono) >= s.bucket.Capacity()
}

// closed reports whether this node has no part of a limit at present, whatever is left of it.
func (s *strictCell) closed() bool {
	if s.kind == refilling {
		return s.shares.Fraction() == 0
	}
	return s.part == rights.Closed
}

// allowStrictLocked allows a request if a strict limit, for which this node has rights, is the only limit
// of the agent. It returns false if the request needs a look at the whole plan.
func (lim *limiter) allowStrictLocked(sh *shard, c *cell, now Instant, q *Request, effects *[]Effect, out *Outcome) bool {
	rules := c.policy.Plan.Rules
	if len(rules) != 1 || !rules[0].Own() || rules[0].Size == 0 || len(rules[0].WarnAt) > 0 || q.Pending != nil {
		return false
	}
	n, s, limit := q.Tokens, lim.strictOf(c, now), c.limit()
	if limit.Durability == reserve && c.ownConsumed()+uint64(n) > c.more.marks.mark {
		return s.bucket.Left(now.Mono) >= n && !lim.coverLocked(sh, c, n, out)
	}
	lim.captureIfDueLocked(sh, c)
	if !s.bucket.Take(now.Mono, n) {
		return false
	}
	lim.bookLocked(sh, c, now, uint64(n))
	left := s.bucket.Left(now.Mono)
	if left < s.bucket.Capacity()/4 {
		lim.askAhead(c, s, now)
	}
	out.Wait = lim.waitOf(c)
	if effects != nil {
		*effects = append(*effects, Effect{Bucket: c.key(), Tokens: n})
	}
	left = s.estimate(left, limit.Capacity)
	// Clients learn from the state of the limit that it is strict. Literals would be built aside and copied.
	d := &out.Decision
	d.Allowed, d.Policy, d.Tokens, d.Capacity, d.Remaining = true, rules[0].Label, n, limit.Capacity, left
	d.Reset, d.Window = ceilMillis(limit.TimeFor(limit.Capacity-left)), limit.TimeToFill()
	d.Limits = append(q.Limits[:0], ratelimit.LimitState{})
	l := &d.Limits[0]
	l.Rule, l.Amount, l.Capacity, l.Left, l.Remaining, l.Reset, l.WouldAllow = rules[0], n, limit.Capacity, left, left, d.Reset, true
	return true
}

// estimate is what all nodes have left together if the others use the same part of theirs.
func (s *strictCell) estimate(left, size int64) int64 {
	if left <= 0 {
		return left
	}
	return mulDiv(left, size, s.bucket.Capacity())
}

// rightsOf returns the bucket of a debit and the rights to it, or no rights if its limit is not strict.
func (lim *limiter) rightsOf(d *debit, now Instant, q *Request) (c *cell, s *strictCell, err error) {
	if d.rule == nil || !d.rule.Strict {
		return nil, nil, nil
	}
	if c = d.c; c == nil {
		key := lim.placesKey(q.Tenant, q.Agent, d.rule)
		sh, hash := lim.locate(key)
		if c, err = lim.limitCell(sh, hash, key, now, d.rule); err != nil {
			return nil, nil, err
		}
	}
	if kind, _ := kindOf(c); !c.policy.Strict || (kind == concurrent) != (d.c == nil) {
		return c, nil, nil // the policy changes this very moment
	}
	if s = lim.strictOf(c, now); s.kind == concurrent {
		lim.countPlaces(c, s)
	}
	return c, s, nil
}

// checkStrict is checkLocked for a strict limit. If this node has too few rights, it prepares a
// question to the others.
func (lim *limiter) checkStrict(d *debit, now Instant, q *Request) error {
	c, s, err := lim.rightsOf(d, now, q)
	d.size = d.rule.Size
	switch {
	case s == nil:
		d.verdict, d.wait = denied, time.Millisecond
	case s.kind == periodic:
		err = lim.checkBudget(d, s, now)
	case s.kind == concurrent:
		lim.checkHolds(d, now, q)
	default:
		if d.left = s.estimate(s.left(now.Mono), d.size); d.amount > d.size {
			err = &LimitError{d.rule}
		}
	}
	if err != nil || d.verdict == denied || d.amount == 0 {
		return err
	}
	d.gather = gatherOf(q, c)
	missing := d.amount - s.left(now.Mono) - d.gather.credit()
	switch {
	case missing > 0:
		d.verdict, d.wait, d.rights = denied, lim.waitForRights(d, s, now), s
		d.gather = lim.prepareGather(c, d.gather, now, q, missing)
	case s.carryFlush > lim.durable.Load(): // a crash would return these rights to the period before
		d.verdict, d.wait, d.rights, d.gather = denied, time.Millisecond, s, nextFlush
	}
	return nil
}

// waitForRights is the time after which a request that lacks rights may succeed.
func (lim *limiter) waitForRights(d *debit, s *strictCell, now Instant) time.Duration {
	wait := time.Duration(max(s.quiet-now.Mono, 0))
	exhausted := len(s.elsewhere) == 0 && (wait > 0 || len(s.shares.Others()) == 0)
	switch {
	case s.closed():
		wait = time.Second
	case s.kind == refilling:
		missing := d.amount - s.left(now.Mono) - s.leftElsewhere()
		refill := d.c.limit().TimeFor(max(missing, 0))
		if s.unanswered() {
			refill = min(refill, time.Second)
		}
		wait = max(wait, refill)
	case s.kind == periodic && exhausted && !d.rule.Budget.Rolls():
		wait = untilEnd(d.period, now)
	default:
		wait = max(wait, aheadPause)
	}
	return max(ceilMillis(wait), time.Millisecond)
}

// takeStrict takes a debit that was checked. Tokens that arrived for this request come first.
func (lim *limiter) takeStrict(d *debit, now Instant) {
	lim.captureIfDueLocked(d.sh, d.c)
	n := d.amount - d.gather.spend(d.amount)
	lim.adjustRights(now, d.c, n)
	lim.bookLocked(d.sh, d.c, now, uint64(d.amount))
	if s := d.c.strict(); s.left(now.Mono) < s.capacity()/4 {
		lim.askAhead(d.c, s, now)
	}
}

// adjustRights changes what this node has spent of a bucket, if its limit is strict.
func (t *cellTable) adjustRights(now Instant, c *cell, diff int64) {
	if c.policy == nil || !c.policy.Strict {
		return
	}
	if s := t.strictOf(c, now); diff >= 0 {
		s.charge(now.Mono, diff)
		t.collectDebt(c, now)
	} else {
		s.giveBack(now.Mono, -diff)
	}
}

// ownNet is what this run has consumed and not given back.
func (c *cell) ownNet() int64 {
	_, refunded := c.pending()
	return ratelimit.Spent(0, c.ownConsumed(), 0, c.own.Refunded+refunded)
}

// adjustBucket is adjustRights for a key.
func (t *cellTable) adjustBucket(now Instant, key string, diff int64) error {
	if !t.policies.Load().Strict || diff == 0 {
		return nil
	}
	name := appendCellKey(nil, crdt.KindBucket, key)
	sh, hash := t.locate(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	c, err := t.lookupLocked(sh, hash, name, now, false)
	if err != nil || c == nil {
		return err
	}
	t.bindIfDueLocked(sh, c, now)
	if c.policy.Strict {
		t.captureIfDueLocked(sh, c)
		t.adjustRights(now, c, diff)
		t.markDirtyLocked(sh, c)
	}
	return nil
}

// returnHeldRights returns what settled holds of this node did not use. It is in one flush with the
// parts of the holds. Called with the merge lock held.
func (r *Replica) returnHeldRights(now Instant) {
	for _, c := range r.holds.TakeCharges(r.policies.Load().Strict) {
		for _, key := range c.Buckets {
			r.failIf(r.adjustBucket(now, key, c.Diff.Tokens))
		}
		for _, key := range c.MoneyBuckets {
			r.failIf(r.adjustBucket(now, key, c.Diff.Money))
		}
	}
}

func (r *Replica) failIf(err error) {
	if err != nil {
		r.store.Fail(err)
	}
}

// reset fills a bucket.
func (s *strictCell) reset(now Instant) {
	if s.kind == refilling {
		s.bucket.Return(now.Mono, s.bucket.Capacity()-s.bucket.Left(now.Mono))
	}
}

// leaveStrict sets the level of a new bucket whose limit was strict until now.
func (t *cellTable) leaveStrict(c *cell, now Instant) {
	s := c.strict()
	if s == nil {
		return
	}
	if s.kind == refilling {
		left := s.estimate(max(s.bucket.Left(now.Mono), 0), c.limit().Capacity)
		c.bucket.Charge(now.Mono, c.limit(), t.view.Load(), c.limit().Capacity-min(left, c.limit().Capacity))
	}
	c.more.strict = nil
}

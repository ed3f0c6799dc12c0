package bucket

import (
	"math"
	"math/bits"
	"sync"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/rights"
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
	roster uint64 // in which places were transferred; of a budget, its division
	budgetRights

	kept       keptRights
	collecting int       // open transfers of whole calls
	lastCall   int64     // the amount of the last one
	transfer   *Transfer // the last one
	quiet      int64     // mono ns: until then, the other nodes have too little
	ahead      int64     // mono ns: until then, no question in the background
	refunded   uint64    // of the rows, when the pause began
	fruitless  uint8     // questions in a row that brought nothing
	elsewhere  []ratelimit.Holder
	lost       int   // of the nodes in elsewhere, which are gone and never answer
	asked      int64 // mono ns when the last question ended; 0 = never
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
	used      atomic.Bool // see TakeRightsUsed
	loadedFor uint32      // generation of the policies; see LoadPartlyFilled
	answers   answerMemory
	starts    sync.Map     // see TakeStarts
	withheld  atomic.Int64 // see WithholdRests

	deniedElsewhere, deniedNoRights atomic.Uint64
}

// noteUse records that this node spends or gives rights. Most calls only read, so that processors share the cache line.
func (st *strictTable) noteUse() {
	if !st.used.Load() {
		st.used.Store(true)
	}
}

// TakeRightsUsed reports whether this node has spent or given rights since the last call.
func (t *Table) TakeRightsUsed() bool { return t.strict.used.Swap(false) }

// strictOf returns the rights to the strict limit that a bucket belongs to, by the present shares and
// policies. Called with the shard locked and the policy bound.
func (t *Table) strictOf(c *cell, now crdt.Instant) *strictCell {
	shares, s := t.strict.shares.Load(), c.strict()
	if s != nil && s.shares == shares && s.bound == c.bound {
		return s
	}
	kind, unit := kindOf(c)
	if s == nil || s.kind != kind {
		s = t.newStrict(c, shares, now)
		c.needExtra().strict = s
	}
	s.unit = unit
	s.follow(c, shares)
	if s.kind == periodic && now.Wall-s.start > longPeriod.Milliseconds() {
		t.strict.starts.LoadOrStore(s.start, true)
	}
	return s
}

// newStrict begins the state of a bucket without a record of its rights.
func (t *Table) newStrict(c *cell, shares *rights.Shares, now crdt.Instant) *strictCell {
	s := emptyStrict(c)
	s.shares = shares
	if s.kind != refilling {
		s.before, c.present = c.spent(), false
		return s
	}
	l := shares.Limit(c.limit(), s.unit, s.seed)
	level := shares.Fill(now.Mono, c.limit(), s.unit, s.seed)
	if c.present { // the limit was eventual until now, and this is what its nodes had left together
		left := c.bucket.Level(now.Mono, c.limit(), t.view.Load())
		level, c.present = min(level, mulDiv(max(left, 0), l.Capacity, c.limit().Capacity)), false
		c.setWholeLeft(now.Mono, left)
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
	s.shares = shares
	s.bound = c.bound
	s.quiet = 0
	s.fruitless = 0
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
	return s.kind == refilling && s.transfer == nil && s.bucket.Left(mono) >= s.bucket.Capacity() && !s.shares.Releasing(&s.bucket)
}

// closed reports whether this node has no part of a limit at present, whatever is left of it.
func (s *strictCell) closed() bool {
	if s.kind == refilling {
		return s.shares.Frozen() || s.shares.Fraction() == 0
	}
	return s.part == rights.Closed
}

// allowStrictLocked allows a request if a strict limit, for which this node has rights, is the only limit
// of the agent. It returns false if the request needs a look at the whole plan.
func (t *Table) allowStrictLocked(
	sh *shard, c *cell, now crdt.Instant, q *ratelimit.Request, effects *[]ratelimit.Effect, out *Outcome,
) bool {
	rules := c.policy.Plan.Rules
	if len(rules) != 1 || !rules[0].Own() || rules[0].Size == 0 || len(rules[0].WarnAt) > 0 || len(q.Pending) > 0 {
		return false
	}
	n := q.Tokens
	s := t.strictOf(c, now)
	limit := c.limit()
	if s.shares.Frozen() {
		return false
	}
	if limit.Durability == ratelimit.Reserve && c.ownConsumed()+uint64(n) > c.more.marks.mark {
		return s.bucket.Left(now.Mono) >= n && !t.coverLocked(sh, c, n, out)
	}
	if !s.bucket.Take(now.Mono, n) {
		return false
	}
	c.noteRightsDeficit(s, now, n)
	t.strict.noteUse()
	t.bookLocked(sh, c, now, uint64(n))
	s.kept.spend(n)
	out.Wait = t.waitOf(c).Join(t.prepareNextCall(c, s, now, n, limit.Capacity))
	if effects != nil {
		*effects = append(*effects, ratelimit.Effect{Bucket: c.key(), Tokens: n})
	}
	left := c.wholeLeft(s, now.Mono)
	// Clients learn from the state of the limit that it is strict. Literals would be built aside and copied.
	d := &out.Decision
	d.Allowed = true
	d.Policy = rules[0].Label
	d.Tokens = n
	d.Capacity = limit.Capacity
	d.Remaining = left
	d.Reset, d.Window = ceilMillis(limit.TimeFor(limit.Capacity-left)), limit.TimeToFill()
	d.Limits = append(q.Limits[:0], ratelimit.LimitState{})
	l := &d.Limits[0]
	l.Rule = rules[0]
	l.Amount = n
	l.Capacity = limit.Capacity
	l.Left = left
	l.Remaining = left
	l.Reset = d.Reset
	l.WouldAllow = true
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
func (t *Table) rightsOf(d *debit, now crdt.Instant, q *ratelimit.Request) (c *cell, s *strictCell, err error) {
	if d.rule == nil || !d.rule.Strict {
		return nil, nil, nil
	}
	if c = d.c; c == nil {
		key := t.placesKey(q.Tenant, q.Agent, d.rule)
		sh, hash := t.locate(key)
		if c, err = t.limitCell(sh, hash, key, now, d.rule); err != nil {
			return nil, nil, err
		}
	}
	if kind, _ := kindOf(c); !c.policy.Strict || (kind == concurrent) != (d.c == nil) {
		return c, nil, nil // the policy changes this very moment
	}
	if s = t.strictOf(c, now); s.kind == concurrent {
		t.countPlaces(c, s, now)
	}
	return c, s, nil
}

// checkStrict is checkLocked for a strict limit. If this node has too few rights, it prepares a
// question to the others.
func (t *Table) checkStrict(d *debit, now crdt.Instant, q *ratelimit.Request) error {
	c, s, err := t.rightsOf(d, now, q)
	d.size = d.rule.Size
	switch {
	case s == nil:
		d.verdict, d.wait = denied, time.Millisecond
	case s.kind == periodic:
		err = t.checkBudget(d, s, now)
	case s.kind == concurrent:
		t.checkHolds(d, now, q)
	default:
		d.left = max(c.wholeLeft(s, now.Mono), s.left(now.Mono)+transferOf(q, c).credit())
		if d.amount > d.size {
			err = &LimitError{Rule: d.rule}
		}
	}
	if err != nil || d.verdict == denied || d.amount == 0 {
		return err
	}
	d.transfer = transferOf(q, c)
	missing := d.amount - s.left(now.Mono) - d.transfer.credit()
	switch {
	case s.shares.Frozen():
		d.verdict = denied
		d.wait = time.Second
		d.rights = s
		d.transfer = nil
	case missing > 0:
		if s.kind == periodic && len(s.elsewhere) == 0 { // a node without peers asks nobody
			s.noteLost()
		}
		d.verdict, d.wait, d.rights = denied, t.waitForRights(d, s, now), s
		d.transfer = t.prepareTransfer(c, d, now, q, missing)
	case s.carryFlush > t.node.Durable(): // a crash would return these rights to the period before
		d.verdict = denied
		d.wait = time.Millisecond
		d.rights = s
		d.awaitsFlush = true
	}
	return nil
}

// waitForRights is the time after which a request that lacks rights may succeed.
func (t *Table) waitForRights(d *debit, s *strictCell, now crdt.Instant) time.Duration {
	wait := time.Duration(max(s.quiet-now.Mono, 0))
	exhausted := len(s.elsewhere) <= s.lost && (wait > 0 || len(s.shares.Others()) == 0)
	switch {
	case s.closed():
		wait = time.Second
	case s.kind == refilling:
		missing := d.amount - s.left(now.Mono) - s.leftElsewhere()
		refill := d.c.limit().TimeFor(max(missing, 0))
		if s.unanswered() {
			refill = min(refill, time.Second)
		}
		if d.c.movesWholeCalls(s, now.Mono, d.amount, d.size) && !s.unanswered() { // the pause ends when the call fits
			wait = 0
			refill = d.c.limit().TimeFor(max(d.amount-d.left, 0))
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
func (t *Table) takeStrict(d *debit, now crdt.Instant) commit.Wait {
	n := d.amount - d.transfer.spend(d.amount)
	t.adjustRights(now, d.c, n)
	t.bookLocked(d.sh, d.c, now, uint64(d.amount))
	s := d.c.strict()
	s.kept.spend(n)
	return t.prepareNextCall(d.c, s, now, d.amount, d.size)
}

// prepareNextCall follows an allowed call. If the limit holds few calls, the answer waits until the
// row is on its way, so that the client's next call finds the right remainder on any node.
// Otherwise, a node that runs low asks for more rights.
func (t *Table) prepareNextCall(c *cell, s *strictCell, now crdt.Instant, amount, size int64) commit.Wait {
	switch {
	case c.movesWholeCalls(s, now.Mono, amount, size):
		return t.node.RequestFlush()
	case s.left(now.Mono) < s.capacity()/4:
		t.askAhead(c, s, now)
	}
	return commit.Wait{}
}

// adjustRights changes what this node has spent of a bucket, if its limit is strict.
func (t *Table) adjustRights(now crdt.Instant, c *cell, diff int64) {
	if c.policy == nil || !c.policy.Strict {
		return
	}
	t.strict.noteUse()
	if s := t.strictOf(c, now); diff >= 0 {
		c.noteRightsDeficit(s, now, 0)
		s.charge(now.Mono, diff)
		t.collectDebt(c, now)
	} else {
		s.giveBack(now.Mono, -diff)
	}
}

// reset fills a bucket.
func (s *strictCell) reset(now crdt.Instant) {
	if s.kind == refilling {
		s.bucket.Return(now.Mono, s.bucket.Capacity()-s.bucket.Left(now.Mono))
	}
}

// leaveStrict sets the level of a new bucket whose limit was strict until now.
func (t *Table) leaveStrict(c *cell, now crdt.Instant) {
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

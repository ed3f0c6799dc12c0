package sim

import (
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/ratelimit"
)

// Some schedules have agents with several limits: their own bucket, an hourly budget of calls, and a shared daily budget
// of tokens with carry. These schedules begin shortly before midnight.
//
// The remainder of a budget follows exactly from the rows that a node has received, in any order. So the ledger predicts
// each decision of every node, under all faults.

// The policies, and the number of agents under the first.
const (
	limitedPolicy = "limited"
	teamPolicy    = "team"
	limitedAgents = 2
)

func limitedName(i int) string { return [...]string{"limited0", "limited1"}[i] }

func isLimited(agent string) bool { return agent == limitedName(0) || agent == limitedName(1) }

// With these sizes, each limit sometimes denies.
const (
	ownCapacity  = 15
	callsPerHour = 12
	teamPerDay   = 90
	teamRollover = 25
)

// midnight is the first midnight after the start of a schedule, unix ms.
const midnight = epoch + 6_400_000

const (
	hourMS = int64(time.Hour / time.Millisecond)
	dayMS  = 24 * hourMS
)

// limits adds limited agents to a plan. All clocks start shortly before midnight.
func (c *Config) limits(seed uint64) {
	c.Several = true
	before := 5_000 + int64(seed%120_000)
	for i := range c.Clocks {
		c.Clocks[i].OffsetMS += midnight - epoch - before
	}
}

// putLimits stores the policies at the first machine.
func (w *world) putLimits(p *process) {
	day := ratelimit.LimitSpec{Name: "day", Unit: ratelimit.Tokens, Capacity: ratelimit.WholeQuantity(teamPerDay)}
	day.Window, day.Rollover = &ratelimit.Window{Unit: ratelimit.Daily}, ratelimit.WholeQuantity(teamRollover)
	calls := ratelimit.LimitSpec{Name: "calls", Unit: ratelimit.Requests, Capacity: ratelimit.WholeQuantity(callsPerHour)}
	calls.Window = &ratelimit.Window{Unit: ratelimit.Hourly}
	mode := w.plan.Default.Durability
	for _, policy := range []ratelimit.Policy{
		{Name: teamPolicy, Limits: []ratelimit.LimitSpec{day}, Durability: mode},
		{
			Name: limitedPolicy, Match: limitedPolicy + "*", Parent: teamPolicy, Limits: []ratelimit.LimitSpec{calls}, Durability: mode,
			Capacity: ownCapacity, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(1),
		},
	} {
		_, _, wait, err := p.rep.Config.PutPolicy(w.instant(p), tenant, policy, nil)
		w.must(err)
		w.wrote(p, policyKey(policy.Name), wait)
	}
}

// limitsKnown reports whether a node has received the policies.
func (w *world) limitsKnown(p *process) bool {
	for _, name := range [...]string{teamPolicy, limitedPolicy} {
		k, known := w.ledger.regs.keyOf[policyKey(name).Encode()]
		if !known || p.regs.get(k) == 0 {
			return false
		}
	}
	return true
}

// portion is the expected charge of a call to one limit.
type portion struct {
	key    int
	amount int64
	left   int64 // before the call
	exact  bool  // otherwise left is unknown
	unit   ratelimit.Unit
	budget bool
}

// periods returns the start of the current hour and day of a process. Once used, they do not follow a clock that steps
// back, until the policies change.
func (w *world) periods(p *process) (hour, day int64) {
	now := p.m.wall(w.now)
	p.hour, p.day = max(p.hour, now-now%hourMS), max(p.day, now-now%dayMS)
	return p.hour, p.day
}

// policyChanged resets the current periods, because a policy change recreates the budgets.
func (p *process) policyChanged(register string) {
	if register[0] == crdt.SpacePolicy {
		p.hour, p.day = 0, 0
	}
}

// portions returns the charges of a call to an agent's limits: its own bucket, calls, and the team's tokens.
func (w *world) portions(p *process, agent string, n int64) []portion {
	hour, day := w.periods(p)
	calls := crdt.BucketKey{Tenant: tenant, Agent: agent, Limit: crdt.LimitKey{Scope: crdt.ScopeAgent, Name: "calls", Unit: 'h', Start: hour / 1000}}
	team := func(start int64) crdt.BucketKey {
		return crdt.BucketKey{Tenant: tenant, Agent: teamPolicy, Limit: crdt.LimitKey{Scope: crdt.ScopeGroup, Name: "day", Unit: 'd', Start: start / 1000}}
	}
	ps := []portion{
		{key: w.bucketKey(p, &request{agent: agent}), amount: n * ratelimit.Token, unit: ratelimit.Tokens},
		{key: w.limitKey(calls), amount: ratelimit.Token, unit: ratelimit.Requests, budget: true},
		{key: w.limitKey(team(day)), amount: n * ratelimit.Token, unit: ratelimit.Tokens, budget: true},
	}
	for i := range ps {
		if ps[i].key < 0 {
			return nil
		}
	}
	ps[1].left, ps[1].exact = callsPerHour*ratelimit.Token-w.spent(p, ps[1].key), w.certain(p, ps[1].key)
	ps[2].left, ps[2].exact = teamPerDay*ratelimit.Token-w.spent(p, ps[2].key), w.certain(p, ps[2].key)
	// The remainder of a day carries over, starting with the day on which the policy was stored.
	carry := int64(0)
	for start := max(day-3*dayMS, w.limitsSince-w.limitsSince%dayMS); start < day; start += dayMS {
		var spent int64
		if k, known := w.ledger.keyOf[string(crdt.KindBucket)+team(start).Encode()]; known {
			spent = w.spent(p, k)
			ps[2].exact = ps[2].exact && w.certain(p, k)
		}
		carry = min(max(teamPerDay*ratelimit.Token+carry-spent, 0), teamRollover*ratelimit.Token)
	}
	if carry > 0 {
		w.coverage.hit(covCarried)
	}
	ps[2].left += carry
	return ps
}

func (w *world) limitKey(k crdt.BucketKey) int { return w.ledger.key(crdt.KindBucket, k.Encode()) }

// spent returns the consumption under a key that a node has received.
func (w *world) spent(p *process, k int) int64 {
	return max(w.ledger.sum(&p.know, k).plus(p.pending[k]).net(), 0)
}

// certain reports whether a node has counted all rows of a key that it has received.
func (w *world) certain(p *process, k int) bool {
	return !p.know.lossy && !w.forgotLiveNode && !w.ledger.doubtful(&p.know, k) && w.jumped == 0
}

func (w *world) opLimited(m *machine, _ *Op, c *chance) {
	w.consumeLimited(m.proc, limitedName(c.below(limitedAgents)), 1+int64(c.below(defaultMaxCost)), 0)
}

// limitKeys is the number of keys that a call of limited agents may need.
const limitKeys = 2 * limitedAgents

func (w *world) mayLimit(p *process) bool {
	return w.limitsKnown(p) && len(w.ledger.keys)+limitKeys <= maxClientKeys
}

func (w *world) consumeLimited(p *process, agent string, n int64, tries int) {
	if !w.mayLimit(p) {
		return
	}
	ps := w.portions(p, agent, n)
	if ps == nil {
		return
	}
	w.idealOwn(&ps[0])
	var out bucket.Outcome
	r := ratelimit.Request{Tenant: tenant, Agent: agent, Tokens: n * ratelimit.Token, Calls: ratelimit.Token}
	if err := p.rep.Buckets.Consume(w.instant(p), &r, &out); w.failed(p, "consume", err) {
		return
	}
	if out.Again {
		w.logf("%s: consume %d of %s has to wait for a mark", w.ledger.runs[p.run].name, n, agent)
		if tries++; tries > 50 {
			w.fail("I15", "%s, consume %d of %s: expected an answer after a mark or two, got 50 requests to wait", p.m.name, n, agent)
			return
		}
		p.await(out.Wait, func(w *world, durable bool) {
			if durable {
				w.consumeLimited(p, agent, n, tries)
			}
		})
		return
	}
	w.logf("%s: consume %d of %s: allowed %v", w.ledger.runs[p.run].name, n, agent, out.Decision.Allowed)
	w.checkSeveral(p, agent, ps, &out)
	w.takeSeveral(p, ps, &out)
}

// takeSeveral records the charges of a call: to all limits, or to none.
func (w *world) takeSeveral(p *process, ps []portion, out *bucket.Outcome) {
	if !out.Decision.Allowed {
		return
	}
	for i := range ps {
		w.accept(p, ps[i].key, amount{consumed: uint64(ps[i].amount)})
		w.promise(p, ps[i].key, w.plan.Default.Durability, out.Wait)
	}
	if b := &w.ledger.keys[ps[0].key].ideal; ps[0].exact {
		b.take(uint64(ps[0].amount), b.limit)
	} else {
		w.unclear(ps[0].key)
	}
}

// idealOwn predicts an agent's own bucket on a single node.
func (w *world) idealOwn(own *portion) {
	b := &w.ledger.keys[own.key].ideal
	if !w.alone() || w.rulesChanged || b.unclear {
		return
	}
	l := ratelimit.Policy{Capacity: ownCapacity, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(1)}.Limit()
	b.refilled(w, &l)
	own.left, own.exact = b.micro(&l), true
}

// checkSeveral compares a decision with the remainder of each limit: the call is allowed if all limits allow it, and
// otherwise the decision names one that denies.
func (w *world) checkSeveral(p *process, agent string, ps []portion, out *bucket.Outcome) {
	d := &out.Decision
	if len(d.Limits) != len(ps) {
		w.fail("X6", "%s is asked for %s: expected an answer of %d limits, got %d", p.m.name, agent, len(ps), len(d.Limits))
		return
	}
	want := true
	for i := range ps {
		s := &d.Limits[i]
		left := s.Left
		if d.Allowed {
			left += ps[i].amount
		}
		switch {
		case !ps[i].exact || left == ps[i].left:
		case ps[i].budget:
			w.fail("X10", "%s is asked for %d µ of %s; budget %s: expected %d µ left before, by what it was told, got %d",
				p.m.name, ps[i].amount, agent, s.Rule.Label, ps[i].left, left)
			return
		default:
			w.fail("X6", "%s, alone, is asked for %d µ of %s: expected %d µ left before, got %d", p.m.name, ps[i].amount, agent, ps[i].left, left)
			return
		}
		if ps[i].exact && ps[i].budget {
			w.coverage.hit(covBudgetChecked)
		}
		fits := left >= ps[i].amount
		want = want && fits
		if !d.Allowed && d.Binding == s.Rule && fits {
			w.fail("X6", "%s denies %s: expected a limit to bind that has too little, got %s, which has %d left of %d", p.m.name, agent, s.Rule.Label, left, ps[i].amount)
		}
		if !fits && d.Binding != nil && w.binding(d).RetryAfter < s.RetryAfter {
			w.fail("X6", "%s denies %s: expected the limit to bind that passes last, %s in %v, got %s in %v",
				p.m.name, agent, s.Rule.Label, s.RetryAfter, d.Binding.Label, w.binding(d).RetryAfter)
		}
		if !fits {
			w.coverage.hit([...]cov{covOwnDenies, covCallsDeny, covTeamDenies}[i])
		}
	}
	if d.Allowed != want {
		w.fail("X6", "%s is asked for %s: expected allowed %v, by what is left of each limit, got %v", p.m.name, agent, want, d.Allowed)
	}
}

// binding returns the portion of the limit that a decision names.
func (w *world) binding(d *ratelimit.Decision) (s ratelimit.LimitState) {
	for i := range d.Limits {
		if d.Limits[i].Rule == d.Binding {
			return d.Limits[i]
		}
	}
	return s
}

// opLimitedHold opens a hold for a limited agent. Its settlement applies to the periods in which it was opened.
func (w *world) opLimitedHold(m *machine, _ *Op, c *chance) {
	if len(w.holds.list) >= maxHeld {
		return
	}
	agent, n := limitedName(c.below(limitedAgents)), 1+int64(c.below(defaultMaxCost))
	ttl := time.Duration(1+c.below(60)) * time.Second
	w.holdLimited(m.proc, agent, n, ttl, pickFrom(c, "", ratelimit.ExpiryCancel, ratelimit.ExpiryEstimate), 0)
}

func (w *world) holdLimited(p *process, agent string, n int64, ttl time.Duration, onExpiry string, tries int) {
	if !w.mayLimit(p) {
		return
	}
	ps := w.portions(p, agent, n)
	if ps == nil {
		return
	}
	w.idealOwn(&ps[0])
	out, err := p.rep.Holds.Open(w.instant(p), &hold.Request{
		Request: ratelimit.Request{Tenant: tenant, Agent: agent, Tokens: n * ratelimit.Token, Calls: ratelimit.Token}, TTL: ttl, OnExpiry: onExpiry,
	})
	if w.failed(p, "reserve", err) {
		return
	}
	if out.Again {
		w.logf("%s: hold %d of %s has to wait for a mark", w.ledger.runs[p.run].name, n, agent)
		if tries++; tries > 50 {
			w.fail("I15", "%s, hold %d of %s: expected an answer after a mark or two, got 50 requests to wait", p.m.name, n, agent)
			return
		}
		p.await(out.Wait, func(w *world, durable bool) {
			if durable {
				w.holdLimited(p, agent, n, ttl, onExpiry, tries)
			}
		})
		return
	}
	w.checkSeveral(p, agent, ps, &out.Outcome)
	w.takeSeveral(p, ps, &out.Outcome)
	if !out.Decision.Allowed || w.broken != nil {
		w.logf("%s: hold %d of %s: denied", w.ledger.runs[p.run].name, n, agent)
		return
	}
	w.logf("%s: hold %d of %s for %v: hold%d", w.ledger.runs[p.run].name, n, agent, ttl, len(w.holds.list))
	w.coverage.hit(covHoldLimited)
	h := &held{
		id: out.Hold.ID, agent: agent, tokens: n * ratelimit.Token, cancels: onExpiry == ratelimit.ExpiryCancel, issuer: p.node,
		day: p.day, // calls are not refunded
	}
	for i := range ps {
		if ps[i].unit == ratelimit.Tokens {
			h.keys = append(h.keys, ps[i].key)
		}
	}
	w.holds.add(h)
	w.followHold(p, h, h.tokens)
	w.holdMustLast(p, h, out.Wait)
}

// mayBeCollected reports whether a node may have collected a key: its period ended too long ago for carry or late rows.
func (w *world) mayBeCollected(p *process, k int) bool {
	b, err := crdt.ParseBucketKey(w.ledger.keys[k].key)
	if w.ledger.keys[k].kind != crdt.KindBucket || err != nil || b.Limit.Unit == 0 {
		return false
	}
	keep := 3 * dayMS
	if b.Limit.Unit == 'd' {
		keep = 42 * dayMS
	}
	return p.m.wall(w.now)+p.m.lost >= b.Limit.Start*1000+keep
}

// limitStep returns the minimum step of a key's reserve mark: 1 % of the limit, or the refill of one second. It returns
// 0 for keys of other agents.
func (w *world) limitStep(k int) int64 {
	b, err := crdt.ParseBucketKey(w.ledger.keys[k].key)
	switch {
	case w.ledger.keys[k].kind != crdt.KindBucket || err != nil:
		return 0
	case b.Limit.Unit == 'h':
		return callsPerHour * ratelimit.Token / 100
	case b.Limit.Unit == 'd':
		return teamPerDay * ratelimit.Token / 100
	case isLimited(b.Agent):
		return ratelimit.Token
	}
	return 0
}

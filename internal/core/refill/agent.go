package refill

import (
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

// An agent of a pool has a guaranteed rate, and may use more while the pool has spare capacity.
// Busy agents must not take the tokens that a quiet agent's guarantee needs. So the lowest tokens
// of the pool's bucket are a reserve, and each request has a tier, which says how far it may draw
// down that bucket: a guaranteed request down to empty, a planned one down to the reserve, and a
// borrowed one down to a margin above that. This file chooses the tier, and Pool.take enforces it.
//
// Suppose that an agent has a guarantee of 10 tokens a second, and a planned rate of 25. A request
// is guaranteed while a small bucket of the agent, which refills at 10 a second, covers it.
// Otherwise, the request is planned if the agent has asked for at most 25 tokens in this second,
// and borrowed beyond that. The guarantee applies to the whole cluster, so what the agent consumes
// at other nodes also drains that small bucket; see Observe.
//
// The invariant is that the small bucket pays for every request that the pool admits as guaranteed.
// That bounds what one agent can take from the reserve.
//
// The caller's bucket is the agent's ordinary token bucket, which the caller of this package keeps.
// The scale of a pool is the fraction of the guarantees in effect. It falls below 1 when the pool
// has too little capacity for them; see rescaleLocked.

// Agent is the additional state of a bucket whose policy has a pool or an adaptive rate. Fetching
// agents from memory dominates the cost of a plan, so the fields that a plan reads come first.
type Agent struct {
	c      *Controller
	policy *ratelimit.Compiled
	pool   *Pool // nil without one, or while this node does not know it

	planned   atomic.Uint64 // float64 bits: tokens a second
	plannedAt atomic.Int64  // time of the last change of planned
	listed    atomic.Bool   // is in its agentSet
	spentAt   atomic.Int64  // when a plan has found the downstream's quota spent; 0 after Renew

	mu          sync.Mutex
	lastRequest int64
	guaranteed  float64 // guarantee in effect at the last plan, tokens a second
	source      string  // of the rate at the last plan; empty before the first
	drawn       agentDraws
	record      mlrefill.Record
	fixed       fixedRate

	name string // tenant, a zero byte, agent

	// The caller's lock of the bucket guards these.
	callerPolicy   ratelimit.Compiled // the policy with the limit of the caller's bucket
	callerRate     float64            // rate of that limit, tokens a second
	guarantee      ratelimit.Bucket   // bucket of the guarantee, with a pool only
	guaranteeLimit ratelimit.Limit
	guaranteeScale float64  // scale of the pool's guarantees that guaranteeLimit is based on
	largestRequest int64    // µtok
	awaited        *awaited // nil unless requests wait for a transfer
}

// AgentStatus describes the forecast and the rate of an agent.
type AgentStatus struct {
	Forecast  mlrefill.Forecast
	Trust     mlrefill.Trust
	Rate      float64 // planned, tokens a second
	Guarantee float64 // in effect, tokens a second
	Source    string  // one of the Source constants
}

// Sources of a rate.
const (
	SourcePolicy   = "policy"   // the static rate of the policy
	SourcePlan     = "plan"     // planned by this node
	SourceOwner    = "owner"    // decided by the node that owns the agent
	SourceFallback = "fallback" // static because the model is not trusted
)

// Bind returns the adaptive state of a bucket with policy p, or nil if p is not adaptive. It
// keeps the forecasts of old, the state under an earlier policy. name is the tenant, a zero
// byte and the agent.
func (c *Controller) Bind(old *Agent, name string, p *ratelimit.Compiled, now int64, v *ratelimit.View) *Agent {
	if c == nil || !p.Adaptive {
		return nil
	}
	a := &Agent{c: c, name: name, policy: p, guaranteeScale: 1}
	if old != nil {
		old.mu.Lock()
		a.record = old.record
		a.fixed = old.fixed
		a.lastRequest = old.lastRequest
		a.largestRequest = old.largestRequest
		old.lastRequest = now - 2*idleAfter // makes the next plan drop old
		old.mu.Unlock()
	} else {
		a.record = mlrefill.NewRecord(c.model, now, mlrefill.Jitter(c.opts.Seed, name))
		a.lastRequest = now
	}
	if p.Policy.Pool != "" {
		tenant, _, _ := strings.Cut(name, "\x00")
		a.pool = c.pool(poolID(tenant, p.Policy.Pool))
	}
	a.publish(p.Policy.StaticRate(), now)
	a.callerRate = a.currentCallerRate()
	a.callerPolicy = *p
	a.callerPolicy.Limit = p.Limit.WithRate(a.callerRate)
	if a.pool != nil {
		a.buildGuaranteeLimit()
		a.guarantee = ratelimit.NewBucket(now, &a.guaranteeLimit, v)
	}
	return a
}

// Policy returns the policy with the limit of the caller's bucket. Only Renew changes it.
func (a *Agent) Policy() *ratelimit.Compiled { return &a.callerPolicy }

// StoredPolicy returns the policy with its fixed rate.
func (a *Agent) StoredPolicy() *ratelimit.Compiled { return a.policy }

// Renew applies the last plan to the limit of Policy, and to the caller's bucket. Relimit refills a
// bucket by the old limit up to the given time, and then cuts its level to the new capacity. It
// never adds tokens beyond that refill. The given time is when the plan made the change, because
// Renew may be called much later.
func (a *Agent) Renew(now int64, b *ratelimit.Bucket, v *ratelimit.View) {
	limit := &a.callerPolicy.Limit
	if a.spentAt.Load() != 0 {
		// The downstream would reject a saved burst, so the capacity 0 empties the bucket. limit
		// itself keeps its capacity, so the agent can save again.
		empty := *limit
		empty.Capacity = 0
		b.Relimit(min(now, a.spentAt.Swap(0)), limit, &empty, v)
	}
	if rate := a.currentCallerRate(); rate != a.callerRate {
		old := *limit
		a.callerRate = rate
		*limit = a.policy.Limit.WithRate(rate)
		b.Relimit(min(now, a.plannedAt.Load()), &old, limit, v)
	}
}

// currentCallerRate returns the refill rate that the caller's bucket should have now.
func (a *Agent) currentCallerRate() float64 {
	switch {
	case a.pool == nil && a.policy.Policy.Pool != "":
		return a.policy.Policy.StaticRate() // a pool that does not exist lends nothing
	case a.pool == nil:
		return a.plannedRate()
	}
	// With a pool, the pool decides, and the caller's bucket is only a ceiling.
	if most := a.policy.Policy.MostRate(); most > 0 {
		return most
	}
	return a.pool.ceiling()
}

// publish puts a planned rate into effect.
func (a *Agent) publish(rate float64, now int64) {
	bits := math.Float64bits(rate)
	if a.planned.Load() == bits {
		return
	}
	a.plannedAt.Store(now)
	a.planned.Store(bits)
}

func (a *Agent) plannedRate() float64 { return math.Float64frombits(a.planned.Load()) }

// buildGuaranteeLimit sets the limit of the guarantee's bucket. The bucket is small because all
// agents can draw their guarantees from the reserve at once, but it must hold the largest request.
// GuaranteeDepth is that request plus a margin for uneven arrivals. parallel allows simultaneous
// requests: up to one second of the guarantee, within half of the pool's queue.
func (a *Agent) buildGuaranteeLimit() {
	rate := a.policy.Policy.GuaranteedRate() * a.guaranteeScale
	cost := max(float64(a.largestRequest)/ratelimit.Token, 1)
	parallel := mlrefill.ParallelTokens(rate, math.Float64frombits(a.pool.maxQueue.Load()))
	depth := micro(max(mlrefill.GuaranteeDepth(rate, cost), parallel))
	a.guaranteeLimit = ratelimit.Limit{Capacity: min(depth, a.policy.Limit.Capacity), Durability: ratelimit.Async}.WithRate(rate)
	if rate <= 0 {
		a.guaranteeLimit.Capacity = 0 // without a guarantee, the bucket is always empty
	}
}

// updateGuarantee adapts the guarantee to the present scale of the pool and to a request of n
// µtok.
func (a *Agent) updateGuarantee(now int64, n int64, v *ratelimit.View) {
	scale := a.pool.scale()
	if scale == a.guaranteeScale && n <= a.largestRequest {
		return
	}
	old := a.guaranteeLimit
	a.guaranteeScale, a.largestRequest = scale, max(a.largestRequest, n)
	a.buildGuaranteeLimit()
	a.guarantee.Relimit(now, &old, &a.guaranteeLimit, v)
}

// Draw describes a request for tokens.
type Draw struct {
	Tokens int64 // µtok
	// Fits reports whether the caller's own bucket holds the tokens.
	Fits bool
	// Retry marks a request that was refused before, whose demand has already been counted.
	Retry bool
	// Counted marks a request that is repeated after a transfer and adds no demand.
	Counted bool
	// Await is what the whole call needs of the pool, if it may wait for a transfer; else 0.
	Await int64
	// Spare is what the caller's own bucket holds beyond Tokens.
	Spare int64
	// Ticket is the one that the call has waited for, or nil.
	Ticket *Ticket
}

// Drawn is the decision of a pool.
type Drawn struct {
	OK bool
	// Room is what the agent could get now, in µtok.
	Room int64
	// Wait is the time until a pool that refuses has the tokens, provided that no other agent
	// takes them.
	Wait time.Duration
	// Ticket, if set, postpones the decision: the caller repeats the request when the ticket is
	// decided.
	Ticket *Ticket
	// IsGuaranteed reports that the agent's guarantee covers the request. GiveBack needs it.
	IsGuaranteed bool
}

// Want counts a request as demand. An agent without a pool needs no other call. It returns the
// demand that the request adds, and the total of the current second.
func (a *Agent) Want(now int64, d Draw) (demand, current float64) {
	demand = float64(d.Tokens) / ratelimit.Token
	if d.Counted {
		demand = 0
	} else if d.Retry {
		demand = mlrefill.Damped(demand, 1)
	}
	a.mu.Lock()
	a.record.Observe(a.c.model, now, demand)
	current = a.record.Current()
	a.drawn.add(d)
	a.lastRequest = now
	a.mu.Unlock()
	if !a.listed.Load() {
		a.c.addAgent(a, now)
	}
	return demand, current
}

// Take counts a request as demand and decides it. Without a pool, only Fits decides. An admitted
// request is paid from the pool and, if it is guaranteed, from the guarantee's bucket. The caller
// takes it from its own bucket. A request that gets a ticket is charged to the agent's buckets only
// when it is repeated and admitted.
func (a *Agent) Take(now int64, d Draw, v *ratelimit.View) Drawn {
	demand, current := a.Want(now, d)
	if a.pool == nil {
		return Drawn{OK: d.Fits, Room: math.MaxInt64}
	}
	a.updateGuarantee(now, d.Tokens, v)
	// ahead is what earlier requests of this agent wait for from other nodes. The agent's buckets
	// have not paid that yet, so it counts for the tier, and this request may wait only if the
	// caller's bucket covers those requests, too. A request with a ticket has waited already.
	//
	// Suppose that a request for 8 tokens waits, and one for 5 arrives. If the guarantee's bucket
	// has 10, the second is not guaranteed, or the two would take 13 as guaranteed. If the caller's
	// bucket has 12, Spare is 7, so the second is decided at once: that bucket could not pay for
	// both after the wait.
	var ahead int64
	if d.Ticket == nil {
		ahead = a.awaitedTokens()
	}
	if d.Ticket != nil || ahead > d.Spare {
		d.Await = 0
	}
	tier := a.tier(now, ahead+d.Tokens, current, v)
	r := a.pool.take(now, &d, demand, tier)
	r.IsGuaranteed = tier == mlrefill.Guaranteed
	switch {
	case r.Ticket != nil:
		if a.awaited == nil {
			a.awaited = new(awaited)
		}
		a.awaited.add(r.Ticket)
	case r.OK && tier == mlrefill.Guaranteed:
		// This cannot fail, because tier has just found the tokens there.
		a.guarantee.Admit(now, &a.guaranteeLimit, v, d.Tokens)
	case !r.OK && d.Fits:
		r.Wait = a.earliest(now, d.Tokens, tier, r.Wait, v)
	}
	return r
}

// Could returns what Take would return for a request that fits the caller's own bucket, without
// changing anything.
func (a *Agent) Could(now int64, n int64, v *ratelimit.View) (ok bool, room int64, wait time.Duration) {
	if a.pool == nil {
		return true, math.MaxInt64, 0
	}
	a.mu.Lock()
	a.record.Advance(a.c.model, now)
	current := a.record.Current() + float64(n)/ratelimit.Token
	a.mu.Unlock()
	a.updateGuarantee(now, 0, v)
	tier := a.tier(now, n, current, v)
	ok, room, wait = a.pool.could(now, n, tier)
	if !ok {
		wait = a.earliest(now, n, tier, wait, v)
	}
	return ok, room, wait
}

// tier returns the tier of a request; current is the agent's demand in this second, including
// the request.
func (a *Agent) tier(now, n int64, current float64, v *ratelimit.View) mlrefill.Tier {
	switch {
	case a.guarantee.Level(now, &a.guaranteeLimit, v) >= n:
		return mlrefill.Guaranteed
	case current <= a.plannedRate():
		return mlrefill.Planned
	}
	return mlrefill.Borrowed
}

// earliest returns the time until n µtok are available to a refused request. wait is the time until
// the pool has them for the request's tier. A request of a lower tier may pass sooner as a
// guaranteed one, which needs both the guarantee's bucket and the pool to have the tokens. If wait
// is 900 ms, and those two need 200 ms and 300 ms, the result is 300 ms.
func (a *Agent) earliest(now, n int64, tier mlrefill.Tier, wait time.Duration, v *ratelimit.View) time.Duration {
	if tier == mlrefill.Guaranteed {
		return wait
	}
	if g := a.guarantee.RetryAfter(now, &a.guaranteeLimit, v, n); g < wait {
		return max(g, a.pool.waitFor(now, n))
	}
	return wait
}

// GiveBack undoes a Take of the same moment, for example because another limit of the batch
// refused the request. k is the Ticket of its Draw.
func (a *Agent) GiveBack(now int64, n int64, isGuaranteed bool, k *Ticket, v *ratelimit.View) {
	if a.pool == nil {
		return
	}
	if isGuaranteed {
		a.guarantee.Refund(now, &a.guaranteeLimit, v, n)
	}
	a.pool.giveBack(now, n, isGuaranteed, k)
}

// Observe subtracts what other nodes consumed from the agent's guarantee, which applies to the
// whole cluster, and notes it for Gain.
func (a *Agent) Observe(now int64, v *ratelimit.View, slot int, delta int64) {
	a.mu.Lock()
	a.fixed.elsewhere += float64(delta)
	a.mu.Unlock()
	if a.pool != nil {
		a.guarantee.Observe(now, &a.guaranteeLimit, v, slot, delta)
	}
}

// Show returns the present status of the agent.
func (a *Agent) Show(now int64) AgentStatus {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.record.Advance(a.c.model, now)
	return a.statusLocked()
}

func (a *Agent) statusLocked() AgentStatus {
	s := AgentStatus{
		Forecast: a.record.Forecast(), Trust: *a.record.Trust(), Rate: a.plannedRate(),
		Guarantee: a.guaranteed, Source: a.source,
	}
	if s.Source == "" {
		s.Source = SourcePolicy
		if a.pool != nil {
			s.Guarantee = a.policy.Policy.GuaranteedRate()
		}
	}
	return s
}

// Pool returns the agent's pool, nil without one.
func (a *Agent) Pool() *Pool { return a.pool }

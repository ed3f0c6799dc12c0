package refill

import (
	"math"

	"github.com/openclaw/clawd/internal/core/rendezvous"
	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

// An agent without a pool has one adaptive rate in the whole cluster, but each node sees only a
// part of its demand. If A and B each expect 30 tokens a second and planned alone, each would
// choose a rate for 30, although the agent needs 60. So one node, the agent's owner, adds up the
// forecasts and decides. The others use its decision for 5 s, and return to the policy's static
// rate unless the owner renews it. Every node keeps the rate within the bounds of the policy,
// whatever it receives.
//
// These details matter below:
//
//   - A forecast has a mean, which is the expected demand in a second, and a bound, which is its
//     95th percentile.
//   - Trust, from 0 to 1, is the weight of a forecast. With a static rate of 100, a bound of 200
//     and a trust of 0.5, the plan aims at 150. A model is in fallback while its forecasts must not
//     be used, and its trust is then 0.
//   - The capacity of the agent's downstream is estimated from what callers report about it, and is
//     infinite without reports. Only the capacity can lower a rate below the static one.

// planRound is one plan of all agents without a pool.
type planRound struct {
	agents      *standaloneAgents
	now         int64
	self        uint64
	members     *Members
	jumped      bool
	peers       map[uint64]*peerRates // with valid decisions
	hasFeedback bool                  // some agents have reports about their downstream
	bounds      rateBounds

	expect  []expectation
	decided []decision
	totals  StandaloneTotals
}

// rateBounds are the rates of a policy. Many agents share one policy, so they are computed once
// for successive agents.
type rateBounds struct {
	policy           *ratelimit.Compiled
	static, min, max float64
}

func (b *rateBounds) set(c *ratelimit.Compiled) {
	if b.policy != c {
		p := &c.Policy
		*b = rateBounds{policy: c, static: p.StaticRate(), min: p.LeastRate(), max: p.MostRate()}
	}
}

func (s *standaloneAgents) newRound(c *Controller, now int64) *planRound {
	s.expire(now)
	r := &planRound{agents: s, now: now, self: c.opts.Self, members: c.members.Load(), jumped: c.hasJumped(now)}
	s.mu.Lock()
	defer s.mu.Unlock()
	r.hasFeedback = len(s.feedback) > 0
	for node, p := range s.peers {
		if now-p.at < ratesLifetime {
			if r.peers == nil {
				r.peers = make(map[uint64]*peerRates, len(s.peers))
			}
			r.peers[node] = p
			r.hasFeedback = r.hasFeedback || p.hasReports
		}
	}
	return r
}

// plan sets the rate of one agent.
func (r *planRound) plan(a *Agent, o agentForecast) {
	t := &r.bounds
	t.set(a.policy)
	// A tick has lately come very late, so the process was suspended or its clock has jumped. The
	// forecasts are not used for a while.
	if r.jumped {
		o.trust = 0
	}
	if o.trust == 0 && o.fallback {
		r.totals.Fallback++
	}
	capacity, activity := r.capacityOf(a, o.drawn)
	rate, source, own := r.rateOf(a, &o, capacity)
	if n := r.members.count(); n > 1 {
		if own && rate != t.static {
			r.decided = append(r.decided, decision{[]byte(a.name), rate})
		}
		// The owner needs only the forecasts that matter. If each of the n nodes stays below this
		// bound, all of them together expect less than half of the static rate. Activity is what
		// callers have reported about the agent's downstream.
		if o.bound >= t.static/float64(2*n) || activity != (mlrefill.Activity{}) {
			r.expect = append(r.expect, expectation{[]byte(a.name), o.mean, o.bound, o.trust, activity})
		}
	}
	if o.fallback && source == SourcePolicy {
		source = SourceFallback
	}
	a.recordPlan(o, source, 0)
	a.publish(rate, r.now)
	switch {
	case rate > t.static*1.001:
		r.totals.Raised++
	case rate < t.static*0.999:
		r.totals.Lowered++
	}
}

// rateOf returns the present rate of an agent: decided here if this node owns the agent, else
// the owner's decision while it is valid, else the policy's static rate.
func (r *planRound) rateOf(a *Agent, o *agentForecast, capacity float64) (rate float64, source string, own bool) {
	static := r.bounds.static
	// All nodes choose the owner among the members that they reach, by a hash of the agent's name.
	// The result is 0 if that list is empty, and this node then decides.
	if owner := rendezvous.Choose(r.members.Ready, a.name); owner != r.self && owner != 0 {
		rate, source = static, SourcePolicy
		if peer := r.peers[owner]; peer != nil {
			if told, decided := peer.rates[a.name]; decided {
				rate, source = told, SourceOwner
			}
		}
		return r.clip(min(rate, capacity)), source, false
	}
	prev := a.plannedRate()
	claim := mlrefill.Claim{
		Forecast: o.mean, Bound: o.bound, Guarantee: r.bounds.min, Max: r.bounds.max, Static: static, Trust: o.trust, Rate: prev,
	}
	for _, peer := range r.peers {
		if e, ok := peer.expect[a.name]; ok {
			claim.Forecast += e.Mean
			claim.Bound += e.Bound
			claim.Trust = max(claim.Trust, e.Trust)
		}
	}
	rate, source = claim.StandaloneRate(), SourcePlan
	several := r.members.count() > 1
	// In a cluster, each change costs a message, so a small one is skipped, unless it returns to
	// the static rate.
	if several && math.Abs(rate-prev) <= rateHysteresis*static && rate != static {
		rate = prev
	}
	rate = r.clip(min(rate, capacity))
	if several && math.Abs(rate-static) <= rateHysteresis*static {
		rate = static // not worth sending, so no node may use it
	}
	if rate == static {
		source = SourcePolicy
	}
	return rate, source, true
}

// capacityOf returns the rate that an agent's own downstream can take, and this node's activity
// there.
func (r *planRound) capacityOf(a *Agent, drawn agentDraws) (float64, mlrefill.Activity) {
	var elsewhere mlrefill.Activity
	if !r.hasFeedback {
		return math.Inf(1), elsewhere
	}
	for _, peer := range r.peers {
		elsewhere.Add(peer.expect[a.name].Activity, 1)
	}
	return r.agents.estimate(a, r.now, drawn, elsewhere)
}

// clip limits a rate to the bounds of the policy.
func (r *planRound) clip(rate float64) float64 { return min(max(rate, r.bounds.min), r.bounds.max) }

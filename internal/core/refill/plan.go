package refill

import (
	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

// This file plans, about once a second, how the agents divide this node's part of a pool. The plan
// gives each agent a planned rate, up to which its requests go before those of agents that have
// exceeded theirs. Without a plan, the agent that asks most often could take the spare capacity.
//
// Suppose that the part is 100 tokens a second, and that two agents have equal weights, guarantees
// of 10, and trusted forecasts of 20 and 200. Their planned rates move to 20 and 80. The invariant
// is that the planned rates add up to at most the part.
//
// Pool.plan describes each active agent in a claim, and mlrefill.Planner computes the rates. The
// plan also sets two values of the pool:
//
//   - The scale is the fraction of the guarantees that is in effect; see rescaleLocked.
//   - The occupancy says whether the pool has a single agent, is shared, or is contended because
//     the forecasts exceed the part. It decides how many tokens the pool's bucket keeps back for
//     guaranteed and planned requests. A single agent needs none.

// PoolPlan summarizes the latest plan of a pool.
type PoolPlan struct {
	Agents    int
	Promised  float64 // guarantees of the active agents, tokens a second
	Refill    float64 // sum of the planned rates
	Expected  float64 // sum of the agents' forecasts
	Protected float64 // the part of Expected within guarantees
	Fallback  int     // agents whose model is not trusted
	Trusted   bool    // the model of the pool is trusted
	Why       Reason  // why the model is not trusted, if Trusted is false
	Contended bool    // several agents expect more than this node's part
	// QuietGuarantee is the largest guarantee of an agent that is expected to stay within it.
	QuietGuarantee float64
}

// planner holds memory that plans reuse.
type planner struct {
	claims  []mlrefill.Claim
	planner mlrefill.Planner
}

// claimTerms are the terms of a policy for its agents. Most agents of a pool share one policy, so
// they are computed once for successive agents.
//
// min_rate bounds the planned rate, but promises nothing at the pool. So only the claim includes
// it, and the statistics about guarantees use keptGuarantee.
type claimTerms struct {
	policy                         *ratelimit.Compiled
	fullGuarantee, weight, maxRate float64
	keptGuarantee                  float64 // fullGuarantee at the present scale
	guarantee                      float64 // keptGuarantee, but at least min_rate
}

func (t *claimTerms) set(c *ratelimit.Compiled, scale float64) {
	if t.policy == c {
		return
	}
	p := &c.Policy
	g := p.GuaranteedRate()
	*t = claimTerms{
		policy: c, fullGuarantee: g, weight: p.SpareWeight(), maxRate: p.MostRate(),
		keptGuarantee: g * scale, guarantee: max(g*scale, p.LeastRate()),
	}
}

// plan sets the planned rates of the active agents, up to which they have priority for spare
// capacity, and the scale of the guarantees.
func (p *Pool) plan(pl *planner, now int64) {
	p.mu.Lock()
	part := p.rate
	scale := p.scale()
	p.mu.Unlock()
	pl.claims = pl.claims[:0]
	plan := PoolPlan{}
	var t claimTerms
	agents := p.agents.retain(func(a *Agent) bool {
		if a.pool != p {
			return false
		}
		t.set(a.policy, scale)
		o, active := a.forecast(now)
		if !active {
			return false
		}
		if p.c.opts.NoForecast {
			o.mean = 0
			o.trust = 0
		}
		source := SourcePlan
		if o.fallback {
			source = SourceFallback
		}
		a.recordPlan(o, source, t.keptGuarantee)
		plan.Promised += t.fullGuarantee
		plan.Expected += o.mean
		plan.Protected += min(o.mean, t.keptGuarantee)
		if o.mean < t.keptGuarantee {
			plan.QuietGuarantee = max(plan.QuietGuarantee, t.keptGuarantee)
		}
		if o.fallback {
			plan.Fallback++
		}
		// Static is the rate that the planner uses as far as it does not trust the forecast. An
		// agent without a trusted forecast is thus planned at its guarantee.
		pl.claims = append(pl.claims, mlrefill.Claim{
			Forecast: o.mean, Bound: o.bound, Weight: t.weight, Guarantee: t.guarantee, Max: t.maxRate,
			Static: t.guarantee, Trust: o.trust, Rate: a.plannedRate(),
		})
		return true
	})
	plan.Agents = len(agents)
	pl.planner.Plan(part, pl.claims)
	for i, a := range agents {
		rate := pl.claims[i].Rate
		plan.Refill += rate
		a.publish(rate, now)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rescaleLocked(part, plan.Promised)
	use := mlrefill.Shared
	switch {
	case len(agents) == 1:
		use = mlrefill.SingleAgent
	case plan.Expected > part:
		use, plan.Contended = mlrefill.Contended, true
	}
	p.noteFallbackLocked(now, &plan)
	p.lastPlan = plan
	p.resizeLocked(now, p.rate, use)
}

// reserveForGuarantees adds a reserve for guarantees as soon as a second agent becomes active,
// instead of with the next plan.
func (p *Pool) reserveForGuarantees(now int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.occupancy == mlrefill.SingleAgent {
		p.resizeLocked(now, p.rate, mlrefill.Shared)
	}
}

// rescaleLocked sets the fraction of the guarantees in effect. It is below 1 only if this node's
// part is less than was promised and, in a cluster, the estimated capacity of the downstream is
// below its upper limit, too.
func (p *Pool) rescaleLocked(part, promised float64) {
	if !(promised > 0) {
		p.setScale(1)
		return
	}
	scale := part / promised
	if m := p.c.members.Load(); m.count() > 1 {
		// Other nodes may serve the same agents, so a small part does not mean that the pool is
		// short. The scale therefore falls no lower than the estimated capacity of the whole
		// downstream, as a fraction of its upper limit. Suppose that a pool of 900 has guarantees
		// of 600, and this node's part is 300. The scale stays 1. If the estimate falls to 450 and
		// the part to 150, the scale is 450/900: the downstream has lost half of its capacity, so
		// each agent keeps half of its guarantee.
		//
		// The guarantees in effect, 300, can thus exceed the part. The planner then reduces all
		// rates in proportion, so the planned rates still add up to at most the part.
		scale = max(scale, p.capacity.Rate()/p.capacity.Limit())
	}
	p.setScale(min(scale, 1))
}

// agentForecast is the state of an agent that a plan reads. mean is the forecast of its demand, and
// bound is the 95th percentile of that demand, both in tokens a second. trust is the weight of the
// forecast in the plan, and fallback is set if the agent's model is not trusted.
type agentForecast struct {
	mean, bound, trust float64
	fallback           bool

	source     string // of the present rate
	guaranteed float64
	drawn      agentDraws // since the last plan
}

// forecast updates the agent's record and returns its state. It returns false for an agent
// without recent requests.
func (a *Agent) forecast(now int64) (o agentForecast, active bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now-a.lastRequest >= idleAfter {
		return o, false
	}
	a.record.Advance(a.c.model, now)
	o.mean, o.bound = a.record.Expected()
	t := a.record.Trust()
	o.trust, o.fallback = t.Weight(), t.Fallback()
	o.source, o.guaranteed = a.source, a.guaranteed
	o.drawn = a.drawn
	a.drawn = agentDraws{}
	return o, true
}

// recordPlan stores the result of a plan for AgentStatus. It locks the agent only if something
// changed.
func (a *Agent) recordPlan(o agentForecast, source string, guaranteed float64) {
	if o.source == source && o.guaranteed == guaranteed {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.source, a.guaranteed = source, guaranteed
}

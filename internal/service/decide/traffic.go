package decide

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/traffic"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/ratelimit"
)

// This file counts calls in the history of traffic. A call counts when it is decided. The tokens of
// a reservation count when it ends, because it may have reserved many times what it then uses.

// pendingTraffic has the latest calls of a group, as long as they belong to one series.
type pendingTraffic struct {
	policy *ratelimit.Compiled // nil under an inline limit
	series traffic.Series
	counts traffic.Counts
}

func (p *pendingTraffic) flush(now crdt.Instant, to *traffic.History) {
	if p.counts != (traffic.Counts{}) {
		to.Add(now.Wall, &p.series, &p.counts)
		p.counts = traffic.Counts{}
	}
}

// countTraffic counts the decision about one request.
func (s *Decider) countTraffic(g *group, q *ratelimit.Request, d *ratelimit.Decision, isHold bool) {
	if s.node.Telemetry.Traffic == nil {
		return
	}
	p := &g.traffic
	// Most calls of a batch have the policy of the call before, and all agents of a policy without a parent share a series.
	isSameSeries := p.policy != nil && d.Matched == p.policy && p.policy.Policy.Parent == "" && q.Tenant == p.series.Tenant
	if !isSameSeries {
		p.flush(g.now, s.node.Telemetry.Traffic)
		s.beginSeries(p, q, d)
	}
	if !d.Allowed {
		p.counts.Denied++
		p.counts.DeniedTokens += uint64(q.Tokens / ratelimit.Token)
		return
	}
	p.counts.Allowed++
	if !isHold {
		s.countTokens(g.now, p, q)
	}
}

func (s *Decider) beginSeries(p *pendingTraffic, q *ratelimit.Request, d *ratelimit.Decision) {
	if inlineApplied(q, d) {
		p.policy, p.series = nil, inlineSeries(q.Tenant, q.Inline.Name)
		return
	}
	if p.policy = d.Matched; p.policy == nil {
		p.policy = s.policyOf(q)
	}
	p.series = seriesOf(q.Tenant, q.Agent, p.policy)
}

// countTokens counts the tokens of an allowed request.
func (s *Decider) countTokens(now crdt.Instant, p *pendingTraffic, q *ratelimit.Request) {
	p.counts.AllowedTokens += uint64(q.Tokens / ratelimit.Token)
	if p.policy == nil || !p.policy.Adaptive && p.series.Pool == "" {
		return
	}
	if a := s.replica.Buckets.AdaptiveUnder(q.Tenant, q.Agent, p.policy); a != nil {
		p.counts.GainedTokens += a.Gain(now.Mono, q.Tokens)
	}
}

// countEndedHold counts the tokens that a reservation was charged.
func (s *Decider) countEndedHold(tenant string, v *hold.View) {
	q := ratelimit.Request{Tenant: tenant, Agent: v.Agent, Tokens: v.Charged}
	if key, err := crdt.ParseBucketKey(v.Bucket); err == nil && key.Inline != "" {
		q.Inline, _ = ratelimit.ParseInline(key.Inline) // After an error, the tokens count under the policy.
	}
	s.countLateTokens(&q, q.Inline.Capacity > 0 && !q.Inline.IsLeftToPool())
}

// countLateTokens counts the tokens of a call that has counted without them.
func (s *Decider) countLateTokens(q *ratelimit.Request, isInline bool) {
	var late pendingTraffic
	if isInline {
		late.series = inlineSeries(q.Tenant, q.Inline.Name)
	} else {
		late.policy = s.policyOf(q)
		late.series = seriesOf(q.Tenant, q.Agent, late.policy)
	}
	now := s.node.Now()
	s.countTokens(now, &late, q)
	late.flush(now, s.node.Telemetry.Traffic)
}

func inlineSeries(tenant, name string) traffic.Series {
	return traffic.Series{Tenant: tenant, Kind: traffic.Inline, Name: name}
}

// SeriesOf returns the series in which the calls of an agent count now, unless they send a limit.
func (s *Decider) SeriesOf(tenant, agent string) traffic.Series {
	return seriesOf(tenant, agent, s.policyOf(&ratelimit.Request{Tenant: tenant, Agent: agent}))
}

// seriesOf counts a member of a team under the team. A member has a policy with its own name, so a
// company would otherwise have a series for each person.
func seriesOf(tenant, agent string, c *ratelimit.Compiled) traffic.Series {
	series := traffic.Series{Tenant: tenant, Kind: traffic.Policy, Name: c.Policy.Name, Pool: c.Policy.Pool}
	if c.Policy.Parent == "" {
		return series
	}
	if c.Policy.Name == agent {
		series.Name = c.Policy.Parent
	}
	if shared := c.SharedPoolRule(); shared != nil {
		series.Pool = shared.Compiled.Policy.Pool
	}
	return series
}

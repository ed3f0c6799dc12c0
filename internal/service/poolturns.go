package service

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/poolqueue"
	"github.com/openclaw/clawd/internal/cluster/waiting"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

var _ api.PoolTurns = Public{}

func (s *Service) newQueues() *poolqueue.Node {
	return &poolqueue.Node{
		Self: s.Store.Conditions.Self, Name: s.Name, Cluster: s.Deciders, Bounds: s.queueBounds, Shares: s.sharesOf,
		Model: mlrefill.NewModel(mlrefill.DefaultPrior()), Members: s.Store.Conditions, Mono: func() int64 { return s.Now().Mono }, Go: s.Go,
	}
}

func (s *Service) queueBounds(pool poolqueue.Pool) (waiting.Bounds, bool) {
	pools := s.replica.Config.UpstreamPools(pool.Tenant)
	at := slices.IndexFunc(pools, func(p ratelimit.Pool) bool { return p.Name == pool.Name })
	if at < 0 {
		return waiting.Bounds{}, false
	}
	p := &pools[at]
	wait := waiting.Forever
	if p.MaxQueueDelayMS != nil {
		wait = time.Duration(*p.MaxQueueDelayMS) * time.Millisecond
	}
	return waiting.Bounds{
		Calls: int(p.MaxCalls), TokensPerMinute: 60 * p.CapacityPerSecond.Float(), LendsAll: p.LendAll,
		Wait: wait, LearnsSlots: p.LearnSlots,
	}, true
}

// upstreamPool returns the name of the pool through which a call passes, or "".
func (s *Service) upstreamPool(tenant, upstream, model string) string {
	pools := s.replica.Config.UpstreamPools(tenant)
	for i := range pools {
		if pools[i].Serves(upstream, model) {
			return pools[i].Name
		}
	}
	return ""
}

// sharesOf returns the claims on a pool of an agent's teams, the outermost one first, and of the agent.
func (s *Service) sharesOf(pool poolqueue.Pool, agent string) []waiting.Share {
	table := s.replica.Buckets.Policies().Table(pool.Tenant)
	_, hasUpstream := s.queueBounds(pool)
	shareOf := func(name string, p *ratelimit.Policy) waiting.Share {
		share := waiting.Share{Name: name, Weight: 1}
		switch {
		case p.Pool == pool.Name && !hasUpstream:
			share.Weight = p.SpareWeight()
			share.Guarantee = p.GuaranteedRate()
		case p.Pool == "" || p.Pool == pool.Name:
			share.Weight = cmp.Or(p.Weight.Float(), 1)
			if p.Guarantee != nil {
				share.Guarantee = p.Guarantee.Float()
			}
		}
		return share
	}
	own, _ := table.Lookup(agent)
	path := []waiting.Share{shareOf(agent, &own.Policy)}
	for i, name := range own.Plan.Chain {
		if team := table.Named(name); team != nil && (i > 0 || team.Policy.Team) {
			share := shareOf(name, &team.Policy)
			share.Team = true
			path = append(path, share)
		}
	}
	slices.Reverse(path)
	return path
}

// TakeTurn implements api.PoolTurns.
func (p Public) TakeTurn(ctx context.Context, tenant, agent string, t *wire.Turn) (wire.TurnAnswer, error) {
	agent = p.Spelling(tenant, agent)
	answer := wire.TurnAnswer{State: wire.TurnNoPool}
	if pool := p.ratePool(tenant, agent); pool != nil {
		answer = p.reportToRatePool(pool, agent, t)
	}
	name := p.upstreamPool(tenant, t.Upstream, t.Model)
	if name == "" || t.State == wire.TurnWaiting && p.replica.Buckets.Stops.Of(tenant, agent) != nil {
		return answer, nil // the hold tells a stopped agent why it is denied
	}
	answer = p.Queues.Take(ctx, poolqueue.Pool{Tenant: tenant, Name: name}, agent, t)
	if answer.State == wire.TurnBusy && t.State == wire.TurnWaiting {
		call := ratelimit.Request{Tenant: tenant, Agent: agent, Tokens: micro(t.InputTokens)}
		busy := ratelimit.Decision{Cause: ratelimit.CauseQueue, Policy: name, RetryAfter: time.Duration(answer.RetryAfterMS) * time.Millisecond}
		p.recordDenial(p.Now(), &call, &busy, answer.Detail)
	}
	return answer, nil
}

// reportToRatePool is TakeTurn for a pool without an upstream, in which a call waits for its hold.
func (s *Service) reportToRatePool(pool *refill.Pool, agent string, t *wire.Turn) wire.TurnAnswer {
	if t.State != wire.TurnEnded {
		return wire.TurnAnswer{State: wire.TurnRunning, Pool: pool.Name()}
	}
	if t.Status != 0 {
		pool.ReportCall(s.Now().Mono, agent, t.Status)
	}
	return wire.TurnAnswer{State: wire.TurnEnded, Pool: pool.Name()}
}

// unlimited is the limit of an agent that only a pool limits.
var unlimited = (&ratelimit.Policy{
	Capacity: ratelimit.MaxTokens, RefillRate: ratelimit.Whole(ratelimit.MaxTokens), IntervalSeconds: ratelimit.Whole(1),
}).Limit()

// leaveToPool lifts the built-in default limit for a call that passes through the pool of its
// upstream. Every limit that somebody has set still applies.
func (s *Service) leaveToPool(q *hold.Request) {
	table := s.replica.Buckets.Policies().Table(q.Tenant)
	own, _ := table.Lookup(q.Agent)
	if q.Inline.Capacity == 0 && own == table.Default() && own.Single && own.Limit == new(ratelimit.DefaultPolicy()).Limit() {
		q.Inline = unlimited
	}
}

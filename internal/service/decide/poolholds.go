package decide

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/poolqueue"
	"github.com/openclaw/clawd/internal/cluster/waiting"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/internal/service/pricing"
	"github.com/openclaw/clawd/ratelimit"
)

// A pool without an upstream is a rate from which holds draw. Their settlements correct the draw.

// RatePool returns the pool without an upstream that the policies of an agent name, or nil.
func (s *Decider) RatePool(tenant, agent string) *refill.Pool {
	if s.refill == nil || !s.refill.HasPools() {
		return nil
	}
	table := s.replica.Buckets.Policies().Table(tenant)
	own, _ := table.Lookup(agent)
	for _, name := range own.Plan.Chain {
		if c := table.Named(name); c != nil && c.Policy.Pool != "" {
			return s.refill.Pool(tenant, c.Policy.Pool)
		}
	}
	return nil
}

// drawnOutput is the most output that the hold of a model call draws from a pool. A large maximum
// would close the pool to everyone while the call runs.
const drawnOutput = 512 * ratelimit.Token

// drawOf returns what a hold draws from a pool.
func drawOf(model string, input, held int64) int64 {
	if model == "" {
		return held
	}
	return min(held, input+drawnOutput)
}

func (s *Decider) orderOf(tenant, agent string, pool *refill.Pool) (*waiting.Order, []waiting.Share) {
	name := poolqueue.Pool{Tenant: strings.Clone(tenant), Name: pool.Name()}
	order, _ := s.orders.LoadOrStore(name, new(waiting.Order))
	return order.(*waiting.Order), s.SharesOf(name, strings.Clone(agent))
}

// openPooledHold is openModelHold with the rules of pools.
func (s *Decider) openPooledHold(ctx context.Context, q *hold.Request, once *api.Once) (api.HoldDecision, error) {
	name := s.leaveToPool(q)
	pool := s.RatePool(q.Tenant, q.Agent)
	if pool == nil || q.Call == nil {
		return s.openModelHold(ctx, q, once, name)
	}
	order, shares := s.orderOf(q.Tenant, q.Agent, pool)
	if !order.Enter(s.node.Now().Mono, shares) {
		out, err := s.refuse(ctx, q, pricing.Refusal{Cause: ratelimit.CauseQueue, Detail: busyText(pool.Name(), waiting.OrderPoll)})
		out.RetryAfter = waiting.OrderPoll
		out.Denial = &wire.ModelDenial{Cause: wire.CausePool, Agent: strings.Clone(q.Agent), Limit: pool.Name()}
		return out, err
	}
	out, err := s.openModelHold(ctx, q, once, pool.Name())
	switch now := s.node.Now().Mono; {
	case out.Allowed:
		order.Leave(now, shares, float64(q.PoolTokens/ratelimit.Token))
	case out.Decision.Cause == ratelimit.CausePool:
		order.Denied(now, shares, out.RetryAfter)
	default:
		order.Leave(now, shares, 0)
	}
	return out, err
}

func busyText(pool string, wait time.Duration) string {
	return fmt.Sprintf("the server is busy: the pool %s has no room for the call; try again in %s", pool, waitText(wait))
}

// settleDraw corrects what a hold has drawn from a pool, if the hold has just ended. Only its first end counts.
func (s *Decider) settleDraw(before, after *hold.View, st *hold.Settlement) {
	pool := s.RatePool(st.Tenant, before.Agent)
	if pool == nil || before.State != hold.Open || after.ID != before.ID || after.State == hold.Open {
		return
	}
	cached := st.Classes.Cached // the server has not worked on these tokens
	if st.Usage != nil {
		cached = micro(int64(min(st.Usage.CachedInputTokens, ratelimit.MaxTokens)))
	}
	more := max(after.Used-cached, 0) - drawOf(before.Model, before.Input, before.Tokens)
	now := s.node.Now().Mono
	if after.Used == 0 {
		pool.ReturnUnused(now, -more)
	} else {
		pool.Correct(now, more)
	}
	if before.Model != "" {
		order, shares := s.orderOf(st.Tenant, before.Agent, pool)
		order.Correct(now, shares, float64(more/ratelimit.Token))
	}
}

// QueueBounds returns the limits of a pool's queue, and false if the pool does not exist.
func (s *Decider) QueueBounds(pool poolqueue.Pool) (waiting.Bounds, bool) {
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

// UpstreamPool returns the name of the pool through which a call passes, or "".
func (s *Decider) UpstreamPool(tenant, upstream, model string) string {
	pools := s.replica.Config.UpstreamPools(tenant)
	for i := range pools {
		if pools[i].Serves(upstream, model) {
			return pools[i].Name
		}
	}
	return ""
}

// SharesOf returns the claims on a pool of an agent's teams, the outermost one first, and of the agent.
func (s *Decider) SharesOf(pool poolqueue.Pool, agent string) []waiting.Share {
	table := s.replica.Buckets.Policies().Table(pool.Tenant)
	_, hasUpstream := s.QueueBounds(pool)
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

// leaveToPool lifts the built-in default limit for a call that passes through the pool of its
// upstream, and returns the name of that pool, or "". Every limit that somebody has set still applies.
func (s *Decider) leaveToPool(q *hold.Request) (pool string) {
	if q.Call == nil || q.Call.Route == ratelimit.RouteStorage {
		return ""
	}
	if pool = s.UpstreamPool(q.Tenant, q.Call.Provider, q.Call.Model); pool == "" {
		return ""
	}
	if s.node.Pricer.HasOnlyBuiltInLimit(q) {
		q.Inline = ratelimit.LeftToPool
	}
	return pool
}

// RecordTurn counts a model call that its pool has refused, or whose hold has not counted it yet.
func (s *Decider) RecordTurn(tenant, agent string, t *wire.Turn, a *wire.TurnAnswer) {
	if t.State != wire.TurnWaiting || a.State == wire.TurnWaiting {
		return
	}
	q := ratelimit.Request{Tenant: tenant, Agent: agent, Tokens: micro(t.InputTokens)}
	g := group{now: s.node.Now()}
	switch {
	case a.State == wire.TurnBusy:
		busy := ratelimit.Decision{Cause: ratelimit.CauseQueue, Policy: a.Pool, RetryAfter: time.Duration(a.RetryAfterMS) * time.Millisecond}
		s.countTraffic(&g, &q, &busy, true)
		s.recordDecision(&g, &q, &busy, a.Detail)
	case t.Counts:
		allowed := ratelimit.Decision{Allowed: true}
		s.countTraffic(&g, &q, &allowed, true)
		s.recordDecision(&g, &q, &allowed, "")
	}
	g.end(s.node.Telemetry)
}

package service

import (
	"context"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/poolqueue"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/mlrefill"
)

func (s *Service) newQueues() *poolqueue.Node {
	return &poolqueue.Node{
		Self: s.Store.Conditions.Self, Name: s.Name, Cluster: s.Deciders, Bounds: s.QueueBounds, Shares: s.SharesOf,
		Model: mlrefill.NewModel(mlrefill.DefaultPrior()), Members: s.Store.Conditions, Mono: func() int64 { return s.Now().Mono }, Go: s.Go,
	}
}

// TakeTurn implements api.Pools.
func (p Public) TakeTurn(ctx context.Context, tenant, agent string, t *wire.Turn) (wire.TurnAnswer, error) {
	agent = p.Spelling(tenant, agent)
	answer := wire.TurnAnswer{State: wire.TurnNoPool}
	if pool := p.RatePool(tenant, agent); pool != nil {
		answer = p.reportToRatePool(pool, agent, t)
	}
	name := p.UpstreamPool(tenant, t.Upstream, t.Model)
	switch {
	case name == "":
	case t.State == wire.TurnWaiting && p.replica.Buckets.Stops.Of(tenant, agent) != nil:
		answer.Pool = name // The hold tells a stopped agent why it is denied.
	default:
		answer = p.Queues.Take(ctx, poolqueue.Pool{Tenant: tenant, Name: name}, agent, t)
	}
	p.RecordTurn(tenant, agent, t, &answer)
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

package replay

import (
	"math"

	"github.com/openclaw/clawd/internal/cli/refillsim"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

// cluster is the adaptive policy: nodes with one pool, in which each agent's share is its guarantee.
type cluster struct {
	*refillsim.Cluster[request]
	opts *Options
}

func newCluster(e *engine, m *mlrefill.Model) *cluster {
	o := e.opts
	pool := &ratelimit.Pool{Name: "pool", CapacityPerSecond: refillsim.Decimal(o.Believed), MaxQueueDelayMS: new(o.MaxDelay.Milliseconds())}
	setup := refillsim.Options{
		Nodes: o.Nodes, Seed: o.Seed, Model: m, Pool: pool, RoundTrip: o.RoundTrip,
		Controls: refill.Controls{NoForecast: o.Policy == Reactive, EqualParts: o.Parts == PartsEqual},
	}
	if o.Parts == PartsForecast && !o.NoTransfers {
		setup.Network = &e.network
	}
	c := &cluster{refillsim.New(start, setup, e.decided), o}
	for i, share := range shares(e.load) {
		agent := &e.load.Agents[i]
		policy := ratelimit.Policy{
			Capacity: ratelimit.MaxTokens, RefillRate: refillsim.Decimal(share * o.Believed), IntervalSeconds: ratelimit.Whole(1), Pool: pool.Name,
		}
		if agent.MaxRate > 0 {
			policy.MaxRate = refillsim.Decimal(agent.MaxRate)
			policy.Capacity = int64(math.Ceil(agent.MaxRate * Tick.Seconds()))
		}
		c.AddAgent(agent.Name, policy)
	}
	return c
}

func (c *cluster) offer(r request) {
	c.Nodes[r.node].Offer(r.arrived, int(r.agent), ratelimit.Token, r)
}

// tick lets callers report once a second, each to the node that has admitted its request.
func (c *cluster) tick(now int64, down *downstream) {
	since := now - start
	if since%second == 0 {
		for i, outcome := range down.report(since) {
			if outcome.Requests > 0 && !c.opts.NoFeedback {
				c.Nodes[i].Pool.Report(now, outcome)
			}
			c.Nodes[i].Tick(now)
		}
	}
	if since%int64(c.opts.MergeInterval) == 0 {
		for _, n := range c.Nodes {
			n.Send(now)
		}
	}
}

package scenes

import (
	"fmt"
	"math"

	"github.com/openclaw/clawd/internal/cli/refillsim"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/ratelimit"
)

// How callers report the outcomes of their calls.
const (
	withDurations    = "with durations"    // a service, or the Python SDK up to 0.6.0
	withoutDurations = "without durations" // only calls and errors
	byTurns          = "by turns"          // a sidecar
)

// rateLimiter consumes tokens before each call, as a node's buckets do. The policies and the pool are
// generous, so only what clawd learns protects the upstream.
type rateLimiter struct {
	*play
	adapts   bool
	cluster  *refillsim.Cluster[*request]
	outcomes [][]refill.Outcome // since the last report, by node and agent
	balancer dice
}

// cost is one token for each call in half of the scenes, and otherwise the tokens of the call.
func (s *scene) cost(tokens float64) float64 {
	if s.seed%2 == 0 {
		return 1
	}
	return math.Ceil(tokens)
}

func newRateLimiter(p *play, adapts bool) *rateLimiter {
	l := &rateLimiter{play: p, adapts: adapts, balancer: newDice(p.seed, 3)}
	var pool *ratelimit.Pool
	m := p.models[0]
	each := p.cost(m.input + m.output)
	capacity := each * m.width / m.seconds
	if p.mechanism == ratePool {
		// The pool's bucket holds at least ten calls.
		delay := min(max(1000*10*each/(4*capacity), ratelimit.DefaultQueueDelayMS), ratelimit.MaxQueueDelayMS)
		pool = &ratelimit.Pool{Name: "pool", CapacityPerSecond: decimal(4 * capacity), MaxQueueDelayMS: new(int64(delay))}
	}
	l.cluster = startCluster(&p.clock, refillsim.Options{Nodes: p.nodes, Seed: p.seed, Pool: pool}, l.decided, l.report)
	for range p.nodes {
		l.outcomes = append(l.outcomes, make([]refill.Outcome, len(p.agents)))
	}
	for _, a := range p.agents {
		rate := 3 * each * a.demand() / (a.size * m.seconds)
		policy := ratelimit.Policy{Capacity: int64(max(15*each, 2*rate)), RefillRate: decimal(rate), IntervalSeconds: decimal(1)}
		if p.mechanism == ratePool {
			policy.Pool = "pool"
			policy.RefillRate = decimal(capacity / float64(len(p.agents)))
		} else if adapts {
			policy.MinRate = decimal(rate / 20)
			policy.MaxRate = decimal(2.5 * rate)
		}
		l.cluster.AddAgent(a.name, policy)
	}
	return l
}

func (l *rateLimiter) report(node int) {
	for agent, o := range l.outcomes[node] {
		if o.Requests > 0 {
			l.cluster.Nodes[node].ReportAgent(l.mono(), agent, o)
		}
	}
	clear(l.outcomes[node])
}

func (l *rateLimiter) ask(r *request) {
	r.node = l.balancer.IntN(l.nodes)
	tokens := int64(l.cost(r.input+r.output)) * ratelimit.Token
	l.cluster.Nodes[r.node].Offer(l.mono(), r.agent.number, tokens, r)
}

func (l *rateLimiter) decided(r *request, _ int64, ok bool) {
	if ok {
		l.forward(r)
	} else {
		l.deny(r, 0)
	}
}

func (l *rateLimiter) observe(r *request) {
	if !l.adapts || !r.ended || !r.sent {
		return
	}
	if l.reports == byTurns {
		if r.status != 0 {
			l.cluster.Nodes[r.node].Pool.ReportCall(l.mono(), r.agent.name, r.status)
		}
		return
	}
	latency := 0.0
	if l.reports == withDurations {
		latency = l.now - r.askedAt
	}
	countOutcome(&l.outcomes[r.node][r.agent.number], r.status, latency)
}

// String gives the rates as parts of the upstream's nominal capacity.
func (l *rateLimiter) String() (text string) {
	m := l.models[0]
	capacity := l.cost(m.input+m.output) * m.width / m.seconds
	if pool := l.cluster.Nodes[0].Pool; pool != nil {
		return fmt.Sprintf("%.2f", pool.View(l.mono()).Estimate/capacity)
	}
	for _, a := range l.agents {
		text += fmt.Sprintf("%.2f ", l.cluster.Nodes[0].Rate(l.mono(), a.number)/capacity)
	}
	return text
}

package refill

import (
	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

// agentFeedback estimates the capacity of the downstream of one agent without a pool, from
// reports.
type agentFeedback struct {
	capacity     mlrefill.Downstream
	size         callSize
	pending      Outcome
	lastEstimate int64
	lastReport   int64
}

// agentDraws counts the requests of an agent between two plans.
type agentDraws struct {
	tokens, calls float32 // admitted
	refused       bool
}

func (a *agentDraws) add(d Draw) {
	if !d.Fits {
		a.refused = true
		return
	}
	a.tokens += float32(d.Tokens) / ratelimit.Token
	a.calls++
}

const (
	agentFeedbackLifetime = 5 * 60 * second // after the last report
	maxAgentFeedback      = 4096            // agents with such an estimate
	agentQueueDelay       = 0.5             // allowed queue delay, seconds
)

// ReportAgent records the outcome of an agent's requests; if the agent has a pool, it counts
// for the pool. It returns false for an invalid outcome, and ignores agents without an adaptive
// policy.
func (c *Controller) ReportAgent(now int64, a *Agent, o Outcome) bool {
	if !o.valid() {
		return false
	}
	if a == nil {
		return true
	}
	if a.pool != nil {
		return a.pool.reportOf(now, a.name, o)
	}
	if a.policy.Policy.Pool != "" {
		return true
	}
	s := &c.standalone
	most := a.policy.Policy.MostRate()
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.feedback[a.name]
	if f == nil {
		if len(s.feedback) >= maxAgentFeedback {
			return true
		}
		f = &agentFeedback{capacity: mlrefill.Downstream{Capacity: mlrefill.NewCapacity(most)}, lastEstimate: now}
		s.feedback[a.name] = f
	}
	f.capacity.SetStated(most)
	f.pending.add(o)
	f.lastReport = now
	return true
}

// reportedCapacity returns the estimated capacity of the agent's downstream, if there are
// reports.
func (s *standaloneAgents) reportedCapacity(a *Agent, now int64, drawn agentDraws) (float64, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.feedback[a.name]
	if f == nil {
		return 0, false
	}
	tokens := float64(drawn.tokens)
	f.capacity.Observe(now, mlrefill.Traffic{
		Seconds: max(float64(now-f.lastEstimate)/float64(second), 1), Admitted: tokens, Each: f.size.observe(tokens, float64(drawn.calls)),
		Calls: f.pending.Requests, Errors: f.pending.Errors, Latency: f.pending.latency(), MaxDelay: agentQueueDelay, Saturated: drawn.refused,
	})
	f.pending = Outcome{}
	f.lastEstimate = now
	return f.capacity.Rate(), true
}

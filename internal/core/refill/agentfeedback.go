package refill

import (
	"math"

	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

// This file lowers the adaptive rate of an agent without a pool when the service that it calls, its
// downstream, is overloaded. The rate otherwise follows only the agent's demand, and would rise
// while the downstream fails. Callers report the outcomes of their calls with ReportAgent, and each
// plan asks estimate for the rate that the downstream can take.
//
// Activity is the sum of admitted calls and reported outcomes. A caller may report to another node
// than the one that has admitted its call. If A admits 100 calls a second and B receives their
// reports, neither can relate the load to its outcome alone. So estimate adds the activity of the
// other nodes to this node's own.

// agentFeedback estimates the capacity of the downstream of one agent without a pool, from
// reports.
type agentFeedback struct {
	capacity     mlrefill.Downstream
	size         callSize
	pending      mlrefill.Activity
	lastEstimate int64
	lastReport   int64 // to any node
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
	leastWhileDraining    = 0.5             // of the estimate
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
	// The policy names a pool, but the agent is bound to none. It gets no estimate of its own.
	if a.policy.Policy.Pool != "" {
		return true
	}
	s := &c.standalone
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := s.noteReportLocked(a, now); f != nil {
		f.pending.Add(o.activity(), 1)
	}
	return true
}

// noteReportLocked returns the feedback of an agent, or nil if too many agents have one. It
// requires s.mu.
func (s *standaloneAgents) noteReportLocked(a *Agent, now int64) *agentFeedback {
	most := a.policy.Policy.MostRate()
	f := s.feedback[a.name]
	if f == nil {
		if len(s.feedback) >= maxAgentFeedback {
			return nil
		}
		f = &agentFeedback{capacity: mlrefill.Downstream{Capacity: mlrefill.NewCapacity(most)}, lastEstimate: now}
		s.feedback[a.name] = f
	}
	f.capacity.SetStated(most)
	f.lastReport = now
	return f
}

// estimate returns the rate that an agent's downstream can take, which is infinite without reports.
// elsewhere is the activity of all other nodes, and own of this one, both a second.
func (s *standaloneAgents) estimate(a *Agent, now int64, drawn agentDraws, elsewhere mlrefill.Activity) (rate float64, own mlrefill.Activity) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.feedback[a.name]
	// Calls counts the reported outcomes. A report to another node starts or renews the feedback
	// here, too.
	if elsewhere.Calls > 0 {
		f = s.noteReportLocked(a, now)
	}
	if f == nil {
		return math.Inf(1), own
	}
	seconds := max(float64(now-f.lastEstimate)/float64(second), 1)
	all := f.pending
	all.AdmittedTokens = float64(drawn.tokens)
	all.AdmittedCalls = float64(drawn.calls)
	all.Saturated = drawn.refused
	own = all.PerSecond(seconds)
	all.Add(elsewhere, seconds)
	f.pending = mlrefill.Activity{}
	f.lastEstimate = now

	t := all.Traffic(seconds, f.size.observe(all.AdmittedTokens, all.AdmittedCalls))
	t.MaxDelay = agentQueueDelay
	excess := f.capacity.ExcessDelay(f.capacity.Observe(now, t), agentQueueDelay)
	// The downstream's quota is spent, and it takes less than the policy's fixed rate. It would
	// reject a burst that the agent has saved, so spentAt makes Agent.Renew empty the agent's
	// bucket.
	if f.capacity.IsOverQuota() && f.capacity.Rate() < a.policy.Policy.StaticRate() {
		a.spentAt.Store(now)
	}
	// A pool drains a queue at the downstream through its bucket. An agent has only its rate for
	// that, so the rate stays below the estimate while the queue is too long, by at most half.
	// excess is the delay to drain, in seconds. With a maxDrain of 5 s, an excess of 1 s turns an
	// estimate of 100 tokens a second into a rate of 80.
	return f.capacity.Rate() * max(1-excess/maxDrain, leastWhileDraining), own
}

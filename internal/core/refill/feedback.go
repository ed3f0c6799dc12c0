package refill

import (
	"cmp"
	"strings"

	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

// A pool estimates the capacity of its downstream from the outcomes that callers report;
// mlrefill.Downstream has the rules, and Ĝ is the name of the estimate. A caller may report to
// another node than the one that has admitted its call. If A admitted 100 calls a second and B
// received all reports, neither node could relate the load to its outcome. So the nodes exchange
// both figures in their statements, and each judges the sum.
//
// One agent must not lower the estimate for all. After four errors in a row, its further errors
// are ignored if another agent has succeeded since the first of them.
//
// On each tick, feedbackLocked passes the sum to the estimator. A lower estimate only stops a queue
// at the downstream from growing. To shorten the queue, drainLocked also puts this node's bucket
// into debt.
//
// p.window counts what happened since the last tick, and is saturated if the pool has refused a
// call for lack of tokens. p.capacity is this node's own estimate, p.agreed is the estimate that
// the nodes share, and p.rate is this node's part of p.agreed. All are in tokens a second. p.part
// is the token bucket that refills at p.rate. It counts µtok. The stated capacity is the one in the
// pool's settings, p.spec, and may be missing.

// Outcome is a caller's report about its requests to a downstream.
type Outcome struct {
	Requests, Errors float64
	// RateLimited are the Errors with status 429.
	RateLimited float64
	// LatencySum is the total latency of all requests, in seconds.
	LatencySum float64
	// Seconds is the length of the window; 0 = since the last report.
	Seconds float64
}

func (o *Outcome) activity() mlrefill.Activity {
	r := mlrefill.Activity{Calls: o.Requests, Errors: o.Errors, RateLimited: o.RateLimited, LatencySum: o.LatencySum}
	if o.LatencySum > 0 {
		r.Timed = o.Requests
	}
	return r
}

// valid reports whether the numbers are usable.
func (o *Outcome) valid() bool {
	r := o.activity()
	return r.Valid() && isValid(o.Seconds)
}

// callSize converts between outcomes, which count requests, and rates, which count tokens.
type callSize struct{ tokens, calls float64 }

// observe takes admitted calls, and returns the mean tokens of the recent ones, or 1 before the
// first. Both sums fade by the same factor: a tick with 32 calls halves the weight of all earlier
// calls.
func (s *callSize) observe(tokens, calls float64) float64 {
	const memory = 32 // calls
	if tokens > 0 && calls > 0 {
		kept := memory / (memory + calls)
		s.tokens = kept*s.tokens + tokens
		s.calls = kept*s.calls + calls
	}
	return cmp.Or(s.tokens, 1) / cmp.Or(s.calls, 1)
}

// feedback collects outcomes between two ticks.
type feedback struct {
	pending      mlrefill.Activity
	lastTick     mlrefill.Activity // what the last tick has found pending, a second
	size         callSize
	failing      map[string]errorRow // of agents whose last call has failed
	succeededAt  int64
	lastEstimate int64 // time of the last tick with outcomes of this node
	lastOutcomes int64 // the same of any node; 0 = never
	lastReport   int64 // 0 = never
	reports      uint64
	refused      uint64
	delay        float64 // queue delay in the last window, seconds
	latency      float64 // mean in the last window, seconds
	errors       float64 // fraction in the last window
	completed    float64 // reported to this node in the last window, tokens a second
}

const (
	feedbackTimeout   = 30 * second // without reports, after which a stated capacity recovers
	maxFeedbackWindow = 60.0        // longest window of an estimate, seconds
	tellingCalls      = 40          // have a mean latency that chance hardly moves
)

// Report records an outcome. It returns false if the outcome is invalid.
func (p *Pool) Report(now int64, o Outcome) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !o.valid() {
		p.feedback.refused++
		return false
	}
	p.feedback.pending.Add(o.activity(), 1)
	p.feedback.lastReport = now
	p.feedback.reports++
	return true
}

// The statuses of HTTP that say something about the load.
const statusTooManyRequests, firstServerError = 429, 500

// ReportCall records the status of a model call, whose duration says nothing about a queue.
func (p *Pool) ReportCall(now int64, agent string, status int) {
	o := Outcome{Requests: 1}
	switch {
	case status == statusTooManyRequests:
		o.Errors = 1
		o.RateLimited = 1
	case status >= firstServerError:
		o.Errors = 1
	}
	p.reportOf(now, agent, o)
}

// ownErrors is the number of errors in a row after which an agent's errors count as its own
// problem, if other agents succeed. Its key may have no credit, for example.
const ownErrors = 4

type errorRow struct {
	errors float64
	since  int64
}

// reportOf is Report for the requests of one agent. It replaces an ignored outcome with an empty
// one.
//
// If an agent has failed four times since 10:00:00, and another agent succeeded at 10:00:02, its
// fifth error is ignored. If nobody has succeeded since 10:00:00, the downstream itself may be
// failing, and every error counts. A success of the agent deletes its row, so a later succeededAt
// always belongs to another agent.
func (p *Pool) reportOf(now int64, agent string, o Outcome) bool {
	p.mu.Lock()
	f := &p.feedback
	if f.failing == nil || len(f.failing) >= maxAgentFeedback {
		f.failing = make(map[string]errorRow)
	}
	if o.Errors < o.Requests {
		delete(f.failing, agent)
		f.succeededAt = now
	} else {
		row := f.failing[agent]
		if row.errors >= ownErrors && f.succeededAt > row.since {
			o = Outcome{}
		}
		f.failing[strings.Clone(agent)] = errorRow{row.errors + o.Errors, cmp.Or(row.since, now)}
	}
	p.mu.Unlock()
	return p.Report(now, o)
}

// ReturnUnused takes back the µtok of a call that has used nothing. It takes nothing back while a
// guessed limit applies, because the tokens of a rejected call would then pass from one waiting
// caller to the next, and the service would reject all of them.
func (p *Pool) ReturnUnused(now, n int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.withheldLocked() == 0 {
		p.part.Refund(now, n)
	}
}

// withheldLocked returns the tokens a second by which a guessed limit lowers the capacity.
func (p *Pool) withheldLocked() float64 { return p.capacity.Capacity.Rate() - p.capacity.Rate() }

// Correct adds what a call has used beyond its draw, in µtok. A negative amount returns tokens.
func (p *Pool) Correct(now, more int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if more > 0 {
		p.part.Charge(now, more)
	} else {
		p.part.Refund(now, -more)
	}
}

// feedbackLocked updates the estimated capacity from the outcomes since the last call.
func (p *Pool) feedbackLocked(now int64, elapsed float64) {
	f := &p.feedback
	m := p.c.members.Load()
	// The queue factor deepens this node's bucket while it cannot fetch tokens from all members. It
	// depends on their number, and then follows the reported delay.
	if p.queueMembers != m.serving() {
		p.queueMembers = m.serving()
		p.queueFactors = mlrefill.NewQueueFactor(p.queueMembers)
		p.queueFactor = p.queueFactors.Value()
	}
	allowed := p.allowedDelayLocked()
	// The estimator takes a delay above MaxDelay for overload. The reported calls may have been
	// admitted under the allowed delay of the previous tick, so the longer of the two applies.
	longest := max(allowed, p.prevAllowed)
	p.prevAllowed = allowed
	t := p.trafficLocked(now, elapsed)
	t.MaxDelay = longest
	f.endTick(now, t)
	delay := p.capacity.Observe(now, t)
	if t.Calls > 0 {
		seconds := secondsSince(cmp.Or(f.lastOutcomes, now-second), now)
		f.lastOutcomes = now
		f.delay = delay
		f.latency = t.Latency
		f.errors = t.Errors / t.Calls
		p.queueFactors.Report(delay, p.spec.QueueDelay(), seconds)
		p.queueFactor = p.queueFactors.Value()
		// t.Each is the mean tokens of a call, so this is the rate of successes in tokens a second.
		p.drainLocked(now, delay, (t.Calls-t.Errors)*t.Each/seconds)
		return
	}
	if f.lastOutcomes != 0 && now-f.lastOutcomes >= feedbackTimeout && p.spec.CapacityPerSecond != 0 {
		// Without any reports, a lowered estimate would stay low for ever. A report without
		// requests shows no congestion, so it lets the estimate recover to the stated capacity. A
		// pool without a stated capacity has no such bound, and keeps its estimate.
		f.delay = 0
		f.latency = 0
		f.errors = 0
		p.capacity.Report(mlrefill.Report{Seconds: min(elapsed, maxFeedbackWindow), MaxDelay: longest, Saturated: p.window.saturated})
	}
}

// secondsSince returns the length of a window of reports.
func secondsSince(from, now int64) float64 {
	return min(max(float64(now-from)/float64(second), 1e-3), maxFeedbackWindow)
}

// endTick keeps of the pending outcomes what the node's statement needs.
func (f *feedback) endTick(now int64, t mlrefill.Traffic) {
	switch {
	case f.pending.Calls > 0:
		f.completed = (f.pending.Calls - f.pending.Errors) * t.Each / secondsSince(f.lastEstimate, now)
		f.lastEstimate = now
	case now-f.lastEstimate >= feedbackTimeout:
		f.completed = 0
	}
	f.lastTick = f.pending.PerSecond(t.Seconds)
	f.pending = mlrefill.Activity{}
}

// trafficLocked adds up what all nodes have admitted, and what callers have reported to them.
func (p *Pool) trafficLocked(now int64, elapsed float64) mlrefill.Traffic {
	f := &p.feedback
	f.pending.AdmittedTokens = max(p.window.admitted, 0)
	f.pending.AdmittedCalls = max(p.window.admittedRequests, 0)
	f.pending.Saturated = p.window.saturated
	all := f.pending
	for _, s := range p.freshPeersLocked(now) {
		if p.hasActivityLocked(now, &s) {
			// A statement has amounts per second, so a peer's 100 calls count as 200 in a tick of 2
			// s.
			all.Add(*s.Activity, elapsed)
		}
	}
	t := all.Traffic(elapsed, f.size.observe(all.AdmittedTokens, all.AdmittedCalls))
	// The peers' reports are older, and the queue that they show may have drained. So a lower
	// latency at this node wins, if enough calls were reported with a latency (Timed).
	if own := &f.pending; own.Timed >= tellingCalls {
		t.Latency = min(t.Latency, own.LatencySum/own.Timed)
	}
	return t
}

// allowedDelayLocked returns the longest queue delay that the pool causes if Ĝ is correct.
func (p *Pool) allowedDelayLocked() float64 {
	if !(p.rate > 0) {
		return p.spec.QueueDelay()
	}
	return max(p.part.Delay(), p.spec.QueueDelay())
}

// drainLocked pauses admissions until the downstream has worked off a queue that is longer than
// allowed. completed is what the downstream has served, in tokens a second.
//
// Suppose that the delay is 2 s too long at a capacity of 150 tokens a second, so that the queue
// has 300 tokens too many. Each of three nodes with a rate of 50 empties its bucket, and takes a
// debt of 100. All pause for 2 s, in which the downstream serves the 300. Part.Drain sets the debt
// instead of adding to it, so a second report of the same queue does not double the pause.
func (p *Pool) drainLocked(now int64, delay, completed float64) {
	// adoptLocked updates p.agreed and p.rate from the new estimate. ExcessDelay is the delay
	// beyond the allowed one, in seconds. It allows somewhat less while Ĝ is below its upper bound.
	p.adoptLocked(now)
	beyond := p.capacity.ExcessDelay(delay, p.allowedDelayLocked()) * p.rate * ratelimit.Token
	isOutvoted := p.capacity.Rate() < outvotedBelow*p.agreed
	if !(beyond > 0) || isOutvoted {
		return
	}
	// A few late answers are no long queue. If the downstream has served only a tenth of its
	// capacity, only a tenth of the debt applies.
	beyond *= min(completed/p.agreed, 1)
	beyond = min(beyond, p.rate*ratelimit.Token*maxDrain)
	p.part.Drain(now, int64(beyond))
}

// maxDrain is the longest time, in seconds, for which one report can stop a pool.
const maxDrain = 5

// outvotedBelow is a fraction of the agreed capacity. A node whose own estimate is lower sees a
// queue that most nodes do not see, and does not drain its bucket for it.
const outvotedBelow = 0.7

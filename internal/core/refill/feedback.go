package refill

import (
	"cmp"
	"strings"

	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

// Outcome is a caller's report about its requests to a downstream.
type Outcome struct {
	Requests, Errors float64
	// LatencySum is the total latency of all requests, in seconds.
	LatencySum float64
	// Seconds is the length of the window; 0 = since the last report.
	Seconds float64

	timed float64 // in a sum, the requests that have a latency
}

// valid reports whether the numbers are usable.
func (o *Outcome) valid() bool {
	for _, x := range []float64{o.Requests, o.Errors, o.LatencySum, o.Seconds} {
		if !isValid(x) {
			return false
		}
	}
	return o.Errors <= o.Requests
}

func (o *Outcome) add(more Outcome) {
	o.Requests += more.Requests
	o.Errors += more.Errors
	o.LatencySum += more.LatencySum
	if more.LatencySum > 0 {
		o.timed += more.Requests
	}
}

// latency is the mean of a sum of outcomes, or 0 if none has stated one.
func (o *Outcome) latency() float64 { return o.LatencySum / cmp.Or(o.timed, 1) }

// callSize converts between outcomes, which count requests, and rates, which count tokens.
type callSize struct{ tokens, calls float64 }

// observe takes admitted calls, and returns the mean tokens of the recent ones.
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
	pending      Outcome
	size         callSize
	failing      map[string]errorRow // of agents whose last call has failed
	succeededAt  int64
	lastEstimate int64 // time of the last tick with outcomes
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
)

// Report records an outcome. It returns false if the outcome is invalid.
func (p *Pool) Report(now int64, o Outcome) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !o.valid() {
		p.feedback.refused++
		return false
	}
	p.feedback.pending.add(o)
	p.feedback.lastReport = now
	p.feedback.reports++
	return true
}

// ReportCall records the answer to a model call, whose duration says nothing about a queue.
func (p *Pool) ReportCall(now int64, agent string, rejected bool) {
	o := Outcome{Requests: 1}
	if rejected {
		o.Errors = 1
	}
	p.reportOf(now, agent, o)
}

// ownErrors in a row belong to their agent if other agents succeed: its key may have no credit.
const ownErrors = 4

type errorRow struct {
	errors float64
	since  int64
}

// reportOf is Report for the requests of one agent.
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
	if p.queueMembers != m.count() {
		p.queueMembers = m.count()
		p.queueFactors = mlrefill.NewQueueFactor(p.queueMembers)
		p.queueFactor = p.queueFactors.Value()
	}
	allowed := p.allowedDelayLocked()
	longest := max(allowed, p.prevAllowed)
	p.prevAllowed = allowed
	sent := p.window.admitted
	for _, s := range p.freshPeersLocked(now) {
		sent += s.Admitted * elapsed
	}
	t := mlrefill.Traffic{
		Seconds: elapsed, Admitted: max(sent, 0), Each: f.size.observe(p.window.admitted, p.window.admittedRequests),
		MaxDelay: longest, Saturated: p.window.saturated,
	}
	if f.pending.Requests > 0 {
		p.processOutcomesLocked(now, t)
		return
	}
	p.capacity.Observe(now, t)
	if f.lastReport != 0 && now-f.lastReport >= feedbackTimeout && p.spec.CapacityPerSecond != 0 {
		// Without any reports, the estimate recovers to the stated capacity. Until then it does
		// not change.
		f.completed = 0
		f.delay = 0
		f.latency = 0
		f.errors = 0
		p.capacity.Report(mlrefill.Report{Seconds: min(elapsed, maxFeedbackWindow), MaxDelay: longest, Saturated: p.window.saturated})
	}
}

// processOutcomesLocked reports the pending outcomes to the estimate.
func (p *Pool) processOutcomesLocked(now int64, t mlrefill.Traffic) {
	f := &p.feedback
	o := f.pending
	seconds := min(max(float64(now-f.lastEstimate)/float64(second), 1e-3), maxFeedbackWindow)
	f.pending, f.lastEstimate = Outcome{}, now
	f.completed = (o.Requests - o.Errors) * t.Each / seconds
	f.latency, f.errors = o.latency(), o.Errors/o.Requests
	// Callers may report to another node than the one that admitted the request, so only the sum
	// of all nodes is what the downstream completed.
	all := f.completed
	for _, s := range p.freshPeersLocked(now) {
		all += s.Completed
	}
	more := 1.0
	if f.completed > 0 {
		more = all / f.completed
	}
	t.Calls = o.Requests * more
	t.Errors = o.Errors * more
	t.Latency = f.latency
	f.delay = p.capacity.Observe(now, t)
	p.queueFactors.Report(f.delay, p.spec.QueueDelay(), seconds)
	p.queueFactor = p.queueFactors.Value()
	p.drainLocked(now, f.delay)
}

// allowedDelayLocked returns the longest queue delay that the pool causes if Ĝ is correct.
func (p *Pool) allowedDelayLocked() float64 {
	if !(p.rate > 0) {
		return p.spec.QueueDelay()
	}
	return max(p.part.Delay(), p.spec.QueueDelay())
}

// drainLocked subtracts from the bucket what queues at the downstream beyond what the bucket
// accounts for.
func (p *Pool) drainLocked(now int64, delay float64) {
	p.adoptLocked(now)
	beyond := p.capacity.ExcessDelay(delay, p.allowedDelayLocked()) * p.rate * ratelimit.Token
	if !(beyond > 0) {
		return
	}
	beyond = min(beyond, p.rate*ratelimit.Token*maxDrain)
	p.part.Drain(now, int64(beyond))
}

// maxDrain is the longest time, in seconds, for which one report can stop a pool.
const maxDrain = 5

package mlrefill

import "math"

// Downstream estimates the rate that a service can carry, from the reports of its callers. It gives
// each kind of evidence to the rule that can judge it:
//
//   - If the mean latency of a second is steady, a rise means a queue, and [Capacity] reacts at once.
//   - The latency of a model follows the length of its answers, so only a growing backlog counts.
//   - Errors count as the rejections of a [Quota] do.
type Downstream struct {
	*Capacity
	steadiness int
	latency    float64 // of the last report with one
	unreported float64 // seconds since the last report

	backlog      backlog
	errors       Quota
	errorLimit   float64 // tokens a second; 0 = none
	succeededAt  int64
	sinceSuccess share
	// owedCalls and owedErrors are the fractions that errors has not been told yet.
	owedCalls, owedErrors float64
}

// Traffic is what has happened in about a second.
type Traffic struct {
	Seconds float64
	// Admitted counts tokens, and Each is the tokens of a mean call.
	Admitted, Each float64
	// Calls have ended, including Errors. Their mean Latency is in seconds; 0 = unknown.
	Calls, Errors, Latency float64
	MaxDelay               float64 // allowed queue delay, seconds
	Saturated              bool    // the limiter has refused calls for lack of capacity
}

const (
	// The latency is steady after steadyReports in a row that have at least steadyCalls each.
	steadyReports, steadyCalls = 10, 5
	// Among manyCalls, chance hardly moves the part that fails.
	manyCalls = 1000
	// mostDraws stand for all calls of a second.
	mostDraws = 32
)

// Rate returns the estimate in tokens a second.
func (d *Downstream) Rate() float64 {
	rate := d.Capacity.Rate()
	for _, limit := range [...]float64{d.backlog.limit, d.errorLimit} {
		if limit > 0 {
			rate = min(rate, max(limit, minPart*d.limit))
		}
	}
	return rate
}

// Observe takes each second, also one without reports. It returns the queue delay, if that is known.
func (d *Downstream) Observe(now int64, t Traffic) (delay float64) {
	d.ObserveAdmitted(t.Admitted, t.Seconds)
	d.observeErrors(now, t)
	if d.steadiness >= steadyReports {
		d.backlog = backlog{}
	} else if d.backlog.observe(t) {
		d.cuts++
	}
	d.unreported += t.Seconds
	if t.Calls == 0 {
		return 0
	}
	r := Report{Seconds: clamp(d.unreported, 1e-3, 60), MaxDelay: t.MaxDelay, Saturated: t.Saturated}
	d.unreported = 0
	if t.Latency == 0 {
		t.Latency = d.Capacity.latency.min()
	}
	if t.Errors > 0 {
		// Rejections come at once. If they lowered the baseline, every answer would seem to have queued.
		ofAnswers := t.Latency * t.Calls / max(t.Calls-t.Errors, 1e-9)
		t.Latency = max(t.Latency, min(ofAnswers, d.Capacity.latency.min()))
	}
	if !d.trustsLatency(t) {
		return d.Report(r)
	}
	r.Latency = t.Latency
	r.Requests = (t.Calls - t.Errors) * t.Each
	if t.Calls >= manyCalls || t.Errors == t.Calls && d.QueueDelay(t.Latency) > t.MaxDelay {
		r.Errors = t.Errors * t.Each
		r.Requests += r.Errors
	}
	return d.Report(r)
}

// trustsLatency reports whether chance moves the mean latency by much less than the allowed delay.
func (d *Downstream) trustsLatency(t Traffic) bool {
	if t.Latency == 0 {
		return false
	}
	allowed := t.MaxDelay + delaySlack
	hasCalls := t.Calls-t.Errors >= steadyCalls
	isShort := 4*t.Latency <= allowed*math.Sqrt(t.Calls) && t.Latency <= max(allowed, 0.25)
	isConstant := math.Abs(t.Latency-d.latency) < allowed/5
	d.latency = t.Latency
	switch {
	case hasCalls && isShort:
		d.steadiness = min(d.steadiness+4, 2*steadyReports)
	case hasCalls && isConstant:
		d.steadiness = min(d.steadiness+1, 2*steadyReports)
	case d.steadiness < steadyReports:
		d.steadiness = 0
	case !d.congestion.active && !t.Saturated:
		d.steadiness--
	}
	return d.steadiness >= steadyReports
}

// isOutage reports whether all calls have failed for longer than a quota for a minute explains. The
// rate of such a time says nothing about the capacity afterwards.
func (d *Downstream) isOutage(now int64, t Traffic) bool {
	if t.Calls > t.Errors {
		d.succeededAt = now
		d.sinceSuccess = share{}
		return false
	}
	d.sinceSuccess = d.sinceSuccess.plus(share{t.Admitted / t.Each, t.Errors})
	isLong := d.succeededAt == 0 || minutes(now-d.succeededAt) > 1.2
	return isLong && d.sinceSuccess.failed > 0.9*d.sinceSuccess.calls
}

// observeErrors spreads the errors over the admitted calls. Rejections come at once, whereas the
// successes of long calls are reported much later.
func (d *Downstream) observeErrors(now int64, t Traffic) {
	if t.Calls >= manyCalls && d.steadiness >= steadyReports {
		t.Errors = 0
	}
	if d.isOutage(now, t) {
		d.errors = Quota{}
		d.errorLimit = 0
		return
	}
	calls := max(t.Admitted/t.Each, t.Errors)
	if t.Errors == t.Calls && 2*t.Errors > calls && t.Errors > leastRejected { // The other errors come with the next report.
		t.Errors = calls
	}
	weight := max(calls/mostDraws, 1)
	d.owedCalls += calls / weight
	for ; d.owedCalls >= 1; d.owedCalls-- {
		draw := d.errors.Take(now, weight*t.Each)
		d.owedErrors += t.Errors / calls
		if d.owedErrors >= 0.5 {
			d.owedErrors--
			d.errors.Settle(now, draw, 0)
			d.errors.Reject(now, draw)
		}
	}
	limit := d.errors.PerMinute(now) / 60
	if limit > 0 && d.errors.guess.sign.at == now {
		d.cuts++
	}
	if limit > 0 && limit < d.Capacity.Rate() && (t.Saturated || t.Admitted > limit*t.Seconds) {
		d.errors.guess.neededAt = now
	}
	if !d.errors.guess.measured {
		limit *= 2 // A rate denies the calls that a queue would delay, so one sign is too little.
	}
	d.errorLimit = limit
}

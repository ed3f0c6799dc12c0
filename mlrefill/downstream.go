package mlrefill

import (
	"cmp"
	"math"
)

// Downstream estimates the rate that a service can carry, from the reports of its callers. It gives
// each kind of evidence to the rule that can judge it:
//
//   - If the mean latency of a second is steady, a rise means a queue, and [Capacity] reacts at once.
//   - The latency of a model follows the length of its answers, so only a growing backlog counts.
//   - Errors and timeouts limit the rate to twice the recent successes.
//   - Answers with status 429 reveal a [Quota].
type Downstream struct {
	*Capacity
	steadiness int
	latency    float64 // of the last report with one
	unjudged   Traffic // since the last report to Capacity

	backlog backlog
	errors  throttle
	quota   rateQuota
}

// Traffic is what has happened in about a second.
type Traffic struct {
	Seconds float64
	// Admitted counts tokens, and Each is the tokens of a mean call.
	Admitted, Each float64
	// Calls have ended, including Errors. Their mean Latency is in seconds; 0 = unknown.
	Calls, Errors, Latency float64
	RateLimited            float64 // the Errors with status 429
	MaxDelay               float64 // allowed queue delay, seconds
	Saturated              bool    // the limiter has refused calls for lack of capacity
}

const (
	// The latency is steady after steadyReports in a row that have at least steadyCalls each.
	steadyReports, steadyCalls = 10, 5
	// Among manyCalls, chance hardly moves the mean latency. Fewer calls are collected for up to longestWindow seconds.
	manyCalls, longestWindow = 40, 4
)

// Rate returns the estimate in tokens a second.
func (d *Downstream) Rate() float64 {
	rate := d.Capacity.Rate()
	for _, limit := range [...]float64{d.backlog.limit, d.errors.limit, d.quota.limit} {
		if limit > 0 {
			rate = min(rate, max(limit, minPart*d.limit))
		}
	}
	return rate
}

// IsOverQuota reports whether the last second has shown a spent quota.
func (d *Downstream) IsOverQuota() bool { return d.quota.isSpent }

// Observe takes each second, also one without reports. It returns the queue delay, if that is known.
func (d *Downstream) Observe(now int64, t Traffic) (delay float64) {
	d.ObserveAdmitted(t.Admitted, t.Seconds)
	d.observeErrors(now, t)
	t.dropRateLimited()
	if d.steadiness >= steadyReports && d.hidesLatency(t) {
		d.unjudged = Traffic{}
		return 0
	}
	if d.steadiness >= steadyReports {
		d.backlog = backlog{}
	} else if d.backlog.observe(t) {
		d.cuts++
	}
	d.unjudged.add(t)
	if t.Calls == 0 || d.needsMoreCalls() {
		return 0
	}
	t = d.unjudged
	d.unjudged = Traffic{}
	return d.judgeLatency(t)
}

// dropRateLimited leaves out the calls with status 429, which take no time.
func (t *Traffic) dropRateLimited() {
	others := t.Calls - t.RateLimited
	if others >= 1 {
		t.Latency *= t.Calls / others
	}
	t.Calls = others
	t.Errors -= t.RateLimited
	t.Admitted = max(t.Admitted-t.RateLimited*t.Each, 0)
	t.RateLimited = 0
}

// add appends a second to what judgeLatency needs of a longer window.
func (t *Traffic) add(next Traffic) {
	t.Seconds += next.Seconds
	t.Calls += next.Calls
	t.Errors += next.Errors
	if next.Latency > 0 && next.Calls > 0 {
		t.Latency = cmp.Or(t.Latency, next.Latency)
		t.Latency += (next.Latency - t.Latency) * next.Calls / t.Calls
	}
	t.Each = next.Each
	t.MaxDelay = next.MaxDelay
	t.Saturated = t.Saturated || next.Saturated
}

// isPrecise reports whether chance moves the mean of calls with a latency by much less than the allowed delay.
func (t *Traffic) isPrecise(latency float64) bool {
	return 4*latency <= (t.MaxDelay+delaySlack)*math.Sqrt(t.Calls)
}

// needsMoreCalls reports whether a steady latency rests on too few calls, as it does after a deep cut.
func (d *Downstream) needsMoreCalls() bool {
	t := &d.unjudged
	if d.steadiness < steadyReports || t.Calls >= manyCalls || t.Seconds >= longestWindow {
		return false
	}
	return t.Calls < steadyCalls || !t.isPrecise(d.Capacity.latency.min())
}

// judgeLatency passes a window on to Capacity, and returns the queue delay.
func (d *Downstream) judgeLatency(t Traffic) (delay float64) {
	r := Report{Seconds: clamp(t.Seconds, 1e-3, 60), MaxDelay: t.MaxDelay, Saturated: t.Saturated}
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
	return d.Report(r)
}

// trustsLatency reports whether chance moves the mean latency by much less than the allowed delay.
func (d *Downstream) trustsLatency(t Traffic) bool {
	if t.Latency == 0 {
		return false
	}
	allowed := t.MaxDelay + delaySlack
	answers := t.Calls - t.Errors
	hasCalls := answers >= steadyCalls
	isShort := t.isPrecise(t.Latency) && t.Latency <= max(allowed, 0.25)
	isConstant := math.Abs(t.Latency-d.latency) < allowed/5
	d.latency = t.Latency
	switch {
	case answers >= manyCalls && isShort:
		d.steadiness = 2 * steadyReports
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

func (d *Downstream) observeErrors(now int64, t Traffic) {
	begun, undone := d.errors.observe(t, d.limit)
	isCut := d.quota.observe(now, t, d.Capacity.Rate())
	if begun || isCut {
		d.cuts++
	}
	if undone {
		d.undoneCuts++
	}
}

// hidesLatency reports whether errors set the mean latency. Either most calls have failed, or earlier
// calls time out while the service answers the present ones.
func (d *Downstream) hidesLatency(t Traffic) bool {
	recent := &d.errors.recent
	keepsUp := recent.answered > healthyAbove*recent.admitted || t.Calls-t.Errors/2 > t.Admitted/t.Each
	hasLateErrors := t.Errors > 0 && keepsUp && t.Latency > 2*d.latency
	return 2*t.Errors > t.Calls || hasLateErrors
}

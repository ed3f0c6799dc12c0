package mlrefill

// rateQuota limits a rate to the [Quota] that answers with status 429 reveal.
type rateQuota struct {
	limit   float64 // tokens a second; 0 = none
	isSpent bool    // by the last second

	quota        Quota
	acceptedAt   int64
	sinceSuccess share
	// hasWindows reports that the service rejects all calls at times, as under a quota for fixed minutes.
	hasWindows bool
	// owedCalls and owedRejections are the fractions that quota has not been told yet.
	owedCalls, owedRejections float64
}

const (
	// mostDraws stand for all calls of a second.
	mostDraws = 32
	// Chance does not cause manyRejections in one second.
	manyRejections = 10
)

// rejectsAll reports whether all calls were rejected for longer than a quota for a minute explains.
// The rate of such a time says nothing about the quota afterwards.
func (r *rateQuota) rejectsAll(now int64, t Traffic) bool {
	if t.Calls > t.RateLimited {
		r.acceptedAt = now
		r.sinceSuccess = share{}
		return false
	}
	r.sinceSuccess = r.sinceSuccess.plus(share{t.Admitted / t.Each, t.RateLimited})
	isLong := r.acceptedAt == 0 || minutes(now-r.acceptedAt) > 1.2
	return isLong && r.sinceSuccess.failed > 0.9*r.sinceSuccess.calls
}

// observe reports whether it has lowered the limit. most is the rate without a limit.
func (r *rateQuota) observe(now int64, t Traffic, most float64) (cut bool) {
	if r.rejectsAll(now, t) {
		r.quota = Quota{}
		r.limit = 0
		r.isSpent = false
		return false
	}
	g := &r.quota.guess
	// A report lags behind the admissions, so after a cut its rejections alone can outnumber them.
	calls := max(t.Admitted/t.Each, t.Calls)
	if t.RateLimited > max(0.95*calls, leastRejected) {
		r.hasWindows = true
	} else if r.limit == 0 {
		r.hasWindows = false
	}
	g.isEager = !r.hasWindows
	lastSign := g.sign
	r.draw(now, t)
	isStrong := t.RateLimited >= max(t.Calls/3, manyRejections)
	accepted := t.Admitted - t.RateLimited*t.Each
	hasNewSign := g.sign != lastSign
	showsQuota := isStrong && accepted >= leastAccepted*t.Each
	if hasNewSign && showsQuota {
		g.lowerTo(60 * accepted / t.Seconds)
	}
	r.limit = r.quota.PerMinute(now) / 60
	holdsBack := t.Saturated || t.Admitted > r.limit*t.Seconds
	if r.limit > 0 && r.limit < most && holdsBack {
		g.neededAt = now
	}
	isWeak := !g.measured && !isStrong
	if isWeak {
		r.limit *= 2 // A rate denies the calls that a queue would delay, so one weak sign is too little.
	}
	cut = r.limit > 0 && hasNewSign
	r.isSpent = cut && !isWeak
	return cut
}

// draw spreads the rejections over the admitted calls. Rejections come at once, whereas the
// successes of long calls are reported much later.
func (r *rateQuota) draw(now int64, t Traffic) {
	rejected := t.RateLimited
	calls := max(t.Admitted/t.Each, rejected)
	if rejected == t.Calls && rejected > max(calls/2, leastRejected) { // The others come with the next report.
		rejected = calls
	}
	weight := max(calls/mostDraws, 1)
	r.owedCalls += calls / weight
	g := &r.quota.guess
	began := now - int64(t.Seconds*second)
	for draws := r.owedCalls; r.owedCalls >= 1; r.owedCalls-- {
		at := now - int64(t.Seconds*second*(r.owedCalls-1)/draws)
		draw := r.quota.Take(at, weight*t.Each)
		r.owedRejections += rejected / calls
		if r.owedRejections < 0.5 {
			continue
		}
		r.owedRejections--
		r.quota.Settle(at, draw, 0)
		// Calls that were admitted before a cut say nothing about it, and peers report them a second late.
		precedesCut := g.sign.at > began || (g.measured && g.sign.at > began-second)
		if !precedesCut {
			r.quota.Reject(at, draw)
		}
	}
}

package mlrefill

// backlog finds the capacity of a service whose calls differ much in length. Longer answers raise
// the latency once. A queue raises it round after round, while fewer calls end than begin.
type backlog struct {
	limit float64 // tokens a second; 0 = none

	round, last round
	signs       int
	queued      round   // the sum of the rounds with those signs
	usual       float64 // the latency before them
	lowest      float64 // the latency that the limit has to beat
	useless     int     // rounds in a row in which it has not
}

// round sums up enough calls for a mean latency.
type round struct {
	seconds, admitted, completed float64 // the last two in tokens
	calls, latencySum            float64
	saturated                    bool
}

const (
	roundCalls, roundSeconds = 24, 2
	backlogSigns             = 3
	uselessRounds            = 6
	backlogCut               = 0.9
	backlogGrowth            = 1.1
	// A round that has not found its calls after longestRound seconds says that the load has gone.
	longestRound = 600
)

func (r *round) latency() float64 { return r.latencySum / max(r.calls, 1) }

// observe reports whether it has lowered the limit.
func (b *backlog) observe(t Traffic) (cut bool) {
	r := &b.round
	r.seconds += t.Seconds
	r.admitted += t.Admitted
	r.saturated = r.saturated || t.Saturated
	if t.Latency > 0 {
		r.completed += (t.Calls - t.Errors) * t.Each
		r.calls += t.Calls
		r.latencySum += t.Calls * t.Latency
	}
	if r.calls < roundCalls || r.seconds < max(roundSeconds, r.latency()/2) {
		if r.seconds > max(longestRound, 20*max(r.latency(), b.last.latency())) {
			*b = backlog{}
		}
		return false
	}
	cut = b.findQueue(t.MaxDelay)
	if b.limit > 0 && !cut {
		b.review(t.MaxDelay)
	}
	b.last = *r
	*r = round{}
	return cut
}

func (b *backlog) findQueue(allowed float64) bool {
	r, last := &b.round, &b.last
	isSlower := last.calls > 0 && r.latency() > 1.05*last.latency()
	// When long calls begin, they end at a rising rate. A full server cannot do that.
	isFull := r.completed*last.seconds < 1.25*last.completed*r.seconds
	// A service that hangs shows nothing of its capacity. The rule for errors covers that.
	isDown := r.completed < downBelow*r.admitted
	queueGrows := isSlower && r.admitted >= 1.1*r.completed
	if !queueGrows || !isFull || isDown {
		b.signs = 0
		return false
	}
	if b.signs == 0 {
		b.queued = round{}
		if b.limit == 0 {
			b.usual = last.latency()
		}
	}
	b.signs++
	b.queued.seconds += r.seconds
	b.queued.completed += r.completed
	if b.signs < backlogSigns || r.latency() < 2*b.usual+allowed {
		return false
	}
	b.limit = backlogCut * b.queued.completed / b.queued.seconds
	b.lowest = r.latency()
	b.signs = 0
	b.useless = 0
	return true
}

// review raises the limit once the queue has gone, and ends a limit that has no use.
func (b *backlog) review(allowed float64) {
	r := &b.round
	isDraining := r.completed > 1.03*r.admitted
	switch {
	case r.completed > 1.5*b.limit*r.seconds:
		b.limit = 0
	case r.latency() < 1.5*b.usual+allowed:
		b.limit *= backlogGrowth
		if !r.saturated && b.limit*r.seconds > 2*r.admitted {
			b.limit = 0
		}
	case r.latency() < b.lowest || isDraining:
		b.lowest = min(b.lowest, r.latency())
		b.useless = max(b.useless-1, 0)
	default:
		b.useless += 2
		if b.useless >= 2*uselessRounds {
			b.limit = 0
		}
	}
}

package scenes

import (
	"fmt"
	"io"
	"math"
)

// goal is a bound on a figure of a scene.
type goal struct {
	name    string
	bound   float64
	isUpper bool
}

var (
	calmCalls     = &goal{"never overloaded: calls ÷ no adaptation", 0.99, false}
	extraFailures = &goal{"further failures within a fair share", 0.02, true}
	throughput    = &goal{"throughput ÷ best static limit", 0.9, false}
	leastWork     = &goal{"the same, lower bound", 0.7, false}
	chatWait      = &goal{"first token of a chat ÷ best static limit", 1.5, true}
	quotaUsed     = &goal{"true quota: part used", 0.9, false}
	quotaRejected = &goal{"true quota: calls rejected", 0.05, true}
	rateRejected  = &goal{"true quota: calls of a rate rejected", 0.12, true}
	chatFailures  = &goal{"stated quota: failed calls of chats", 0.2, true}

	goals = []*goal{calmCalls, extraFailures, throughput, leastWork, chatWait, quotaUsed, quotaRejected, rateRejected, chatFailures}
)

// excess is positive if a figure misses the goal.
func (g *goal) excess(figure float64) float64 {
	if g.isUpper {
		return figure - g.bound
	}
	return g.bound - figure
}

// figures has a value for each goal that applies to a scene.
type figures map[*goal]float64

// measure returns the figures of a scene with clawd and without adaptation. trace may be nil.
func (s *scene) measure(trace io.Writer) (with, without figures) {
	control, adaptive := newPlay(s), newPlay(s)
	if s.mechanism == upstreamPool {
		adaptive.limiter = newQueueLimiter(adaptive)
	} else {
		control.limiter = newRateLimiter(control, false)
		adaptive.limiter = newRateLimiter(adaptive, true)
	}
	if trace != nil {
		adaptive.every(s.seconds/30, func() {
			fmt.Fprintf(trace, "%.0f s: %d answered, %v\n", adaptive.now, adaptive.answered, adaptive.limiter)
		})
	}
	none := control.run()
	static := none
	if len(none.overloaded) > 0 {
		static = s.bestStatic(none)
	}
	got := adaptive.run()
	if trace != nil {
		s.describe(trace, none, static, got)
	}
	return s.compare(got, none, static), s.compare(none, none, static)
}

func (s *scene) compare(got, none, static *result) figures {
	f := figures{throughput: got.work / static.work, leastWork: got.work / static.work, extraFailures: 0}
	if len(none.overloaded) == 0 {
		f[calmCalls] = float64(got.answered) / float64(none.answered)
	}
	for _, a := range s.agents {
		if s.isWithinShare(a) && none.calls[a].all > 0 {
			f[extraFailures] = max(f[extraFailures], got.calls[a].failures()-none.calls[a].failures())
		}
	}
	if !none.overloaded[s.models[0]] {
		return f
	}
	if best := static.chatWait(); s.queuesForSlots() && !math.IsInf(best, 1) {
		f[chatWait] = got.chatWait() / best
	}
	var chats tally
	for _, a := range s.agents {
		if a.isChat() && s.isWithinShare(a) {
			chats.all += got.calls[a].all
			chats.failed += got.calls[a].failed
		}
	}
	if s.mechanism == upstreamPool && s.models[0].headers != "" && chats.all > 0 {
		f[chatFailures] = chats.failures()
	}
	from, until := s.quotaMinutes()
	if minutes := until - from; minutes >= 3 && none.quotaUsed >= 0.95*minutes {
		f[quotaUsed] = got.quotaUsed / minutes
		rejected := rateRejected
		if s.mechanism == upstreamPool {
			rejected = quotaRejected
		}
		f[rejected] = got.quotaCalls.failures()
	}
	return f
}

func (s *scene) isWithinShare(a *agent) bool {
	rivals := 0.0
	for _, other := range s.agents {
		if other.model.account() == a.model.account() || s.evicts {
			rivals++
		}
	}
	hasNoLimit := a.model.slots == 0 && a.model.quota == ""
	return hasNoLimit || a.demand()*(1+a.model.slowdown) <= a.model.width/rivals
}

func (s *scene) describe(w io.Writer, none, static, got *result) {
	fmt.Fprintf(w, "seed %d: %s %s, %d nodes, %.0f s, evicts: %t, busy: %t\n", s.seed, s.mechanism, s.reports, s.nodes, s.seconds, s.evicts, s.isBusy)
	for _, m := range s.models {
		fmt.Fprintf(w, "%s: %.2f s, width %.0f, silent %.2f + %.2f, slowdown %.1f, loading %.0f s, quota %q %s, windows %t, strays %.3f, cached %.2f, shares %t\n",
			m.name, m.seconds, m.width, m.reading, m.thinking, m.slowdown, m.loading, m.quota, m.headers, m.windows, m.strays, m.cached, m.sharesWith != nil)
	}
	for _, a := range s.agents {
		fmt.Fprintf(w, "%s on %s, %.0f to %.0f s: demand %.2f, ramp %.0f, size %.1f ± %v, streams %v, timeout %.0f, retries %d; calls %v %v %v\n",
			a.name, a.model.name, a.from, a.until, a.demand(), a.ramp, a.size, a.spread, a.streams, a.timeout, a.retries,
			*none.calls[a], *static.calls[a], *got.calls[a])
	}
	fmt.Fprintf(w, "none, static, clawd: work %.0f, %.0f, %.0f; chat %.3f, %.3f, %.3f s\n",
		none.work, static.work, got.work, none.chatWait(), static.chatWait(), got.chatWait())
}

package mlrefill

import "math"

// slowness recognizes a delay that load does not cause. A service with a queue completes as much as it can,
// however little it gets. So if it completes much less than before, at about the same high latency,
// then it is idle and merely slow.
type slowness struct {
	busiest  window  // of the delayed ones
	age      float64 // of busiest, seconds
	previous float64 // the latency of the last window, if it was delayed
	signs    int     // in a row
}

const (
	idlePart       = 0.7 // of the completions of the busiest window
	sameLatency    = 0.2 // a latency that falls by more from one window to the next shows a draining queue
	slownessSigns  = 2
	slownessMemory = 30 // seconds
)

// observe reports whether the latency of a window does not depend on the load.
func (s *slowness) observe(w *window) bool {
	previous := s.previous
	s.previous = 0
	s.age += w.seconds
	if w.delay <= shortQueue*w.allowed {
		s.signs = 0
		return false
	}
	s.previous = w.latency
	if previous == 0 { // A part of this window precedes the delay.
		return false
	}
	if w.completed >= s.busiest.completed || s.age > slownessMemory {
		s.busiest = *w
		s.age = 0
	}
	isIdle := max(w.admitted, w.completed) < idlePart*s.busiest.completed
	drains := w.latency < (1-sameLatency)*previous
	hasLostCapacity := w.latency > s.busiest.latency*math.Sqrt(s.busiest.completed/w.completed)
	if !isIdle || drains || hasLostCapacity {
		s.signs = 0
		return false
	}
	s.signs++
	return s.signs >= slownessSigns
}

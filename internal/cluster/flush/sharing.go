package flush

import "time"

// A flush costs as much as several calls, so settlements that arrive every 2 ms should share one. But a caller that sends
// its next request only after the answer has nobody to wait for. From outside, the two look the same until the node waits.
//
// So a busy node tries. It waits in steps, as long as each step brings another caller. If a step brings none, the callers
// are probably all waiting, and the node flushes at once. After such failures, it tries less and less often.
const (
	sharingStep  = 5 * time.Millisecond
	sharingSteps = 4
	// A node waits only if at least busyCallers have asked for a shared flush within busyWindow.
	busyCallers = 20
	busyWindow  = 100 * time.Millisecond
	// Random arrivals leave a step empty at times, so the first failures in a row do not count.
	chanceFailures  = 2
	shortestBackoff = 100 * time.Millisecond
	longestBackoff  = 5 * time.Second
)

// sharing decides how long the callers of commit.Node.RequestSharedFlush wait for company. Its times are mono ns.
type sharing struct {
	windowEnd      int64
	inWindow       int // callers
	busyUntil      int64
	failures       int
	backoff        time.Duration
	nextAttempt    int64
	steps, waiting int // of the present attempt
}

// begins reports whether the callers that wait now should wait for a first step.
func (s *sharing) begins(now int64, waiting int) bool {
	s.steps, s.waiting = 0, waiting
	return now < s.busyUntil && now >= s.nextAttempt
}

// continues is called after a step, and reports whether another one follows.
func (s *sharing) continues(now int64, waiting int) bool {
	if waiting == s.waiting {
		s.failures++
		if s.failures > chanceFailures {
			s.backoff = min(max(2*s.backoff, shortestBackoff), longestBackoff)
			s.nextAttempt = now + s.backoff.Nanoseconds()
		}
		return false
	}
	s.steps, s.waiting = s.steps+1, waiting
	if s.steps == sharingSteps {
		s.failures, s.backoff = 0, 0
	}
	return s.steps < sharingSteps
}

// flushed counts the callers of a flush that begins.
func (s *sharing) flushed(now int64, callers int) {
	if now >= s.windowEnd {
		s.windowEnd, s.inWindow = now+busyWindow.Nanoseconds(), 0
	}
	s.inWindow += callers
	if s.inWindow >= busyCallers {
		s.busyUntil = s.windowEnd + busyWindow.Nanoseconds()
	}
}

package hold

import "time"

// A denial because too many holds are open names the time until the next attempt. A hold may stay
// open until it expires, but most are settled long before. So the wait follows from how long
// recent holds were open: of n open holds, one ends after about the n-th part of that.

const (
	// maxDelay bounds the wait, so that a free place does not stay empty for longer.
	maxDelay = 5 * time.Second
	minDelay = 100 * time.Millisecond
	// FirstDelay is the wait before any hold has ended.
	FirstDelay = time.Second
)

// retryDelay is the moving average of how long holds were open before they were settled or
// cancelled.
type retryDelay struct{ open time.Duration }

// observe adds one hold to the average. The last eight have the greatest influence.
func (d *retryDelay) observe(open time.Duration) {
	open = min(max(open, time.Millisecond), MaxTTL)
	if d.open == 0 {
		d.open = open
		return
	}
	d.open += (open - d.open) / 8
}

// of returns the time until one of n open holds has probably ended. expiry is the time until the
// first of them expires.
func (d *retryDelay) of(n int, expiry time.Duration) time.Duration {
	wait := FirstDelay
	if d.open > 0 {
		wait = min(max(d.open/time.Duration(max(n, 1)), minDelay), maxDelay)
	}
	wait = min(wait, expiry)
	return max((wait + time.Millisecond - 1).Truncate(time.Millisecond), time.Millisecond)
}

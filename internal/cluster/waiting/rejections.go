package waiting

import (
	"net/http"
	"time"
)

// rejections is the row of an agent's calls to a model that the upstream has rejected. A long row
// pauses that agent, and no other one.
type rejections struct {
	started     uint64 // calls of the agent so far
	last        uint64 // the number of the last call in the row
	inRow       int
	rowFrom     int64
	rowUntil    int64
	wasAccepted bool // any call of the agent
	pausedUntil int64
}

const (
	// statusOverloaded is Anthropic's form of 503.
	statusOverloaded = 529
	longRow          = 3
	leastBackOff     = 100 * time.Millisecond
	mostBackOff      = 10 * time.Second
	// A call does not wait for a pause above longestAsked: its caller gets the rejection, and decides.
	longestAsked = 2 * time.Minute
	// No quota for a minute explains a row of hopelessAfter.
	hopelessAfter = int64(70 * time.Second)
)

// Rejected reports whether an upstream says with a status that it has too much work.
func Rejected(status int) bool {
	return status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable || status == statusOverloaded
}

// retryAfter is the pause that a rejection asks for, or 0.
func retryAfter(headers map[string]string) time.Duration {
	seconds, _ := number(headers["retry-after"])
	if ms, ok := number(headers["retry-after-ms"]); ok {
		seconds = ms / 1000
	}
	if seconds > longestAsked.Seconds() {
		return 0
	}
	return time.Duration(seconds * float64(time.Second))
}

// begin numbers a call. After a pause, the agent's calls start one by one.
func (r *rejections) begin(now int64, c *call) {
	r.started++
	c.number = r.started
	if r.inRow >= longRow && r.started == r.last+1 && !r.isHopeless() {
		r.pausedUntil = now + int64(2*leastBackOff)
	}
}

func (r *rejections) accept(c *call) {
	r.wasAccepted = true
	if c.number > r.last {
		r.inRow = 0
		r.pausedUntil = 0
	}
}

// add notes a rejection, and reports whether only this agent gets such rejections. acceptedAt is
// the start of the newest accepted call of any agent.
func (r *rejections) add(now int64, c *call, acceptedAt int64, asked time.Duration) (isOwn bool) {
	followsGap := c.number > r.last+1 && r.wasAccepted && !r.isHopeless()
	if r.inRow == 0 || followsGap {
		r.inRow = 0
		r.rowFrom = now
	}
	r.inRow++
	r.rowUntil = now
	r.last = max(r.last, c.number)
	if r.inRow >= longRow && r.last == r.started && !r.isHopeless() {
		backOff := min(max(time.Duration(now-r.rowFrom), leastBackOff), mostBackOff)
		r.pausedUntil = now + int64(max(asked, backOff))
	}
	othersPass := acceptedAt > r.rowFrom
	return r.inRow > longRow && othersPass || !r.wasAccepted && acceptedAt > 0
}

// isHopeless reports whether waiting does not help the agent, as with a key that has no credit. Its
// calls then pass the quotas, so that it gets its errors at once and takes nothing from the others.
func (r *rejections) isHopeless() bool {
	return r.inRow > 2*longRow && r.rowUntil-r.rowFrom > hopelessAfter
}

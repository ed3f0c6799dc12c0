package flush

import (
	"math"
	"time"
)

// parts chooses how many periodic flushes share one interval. A large flush occupies a processor of this node, and then one of each
// peer, for many milliseconds at a time. Several smaller ones spread that work over the interval, and only shorten the time that a
// change waits. But an agent that calls often has a row in each of them, so the interval is divided only while few agents do.
type parts struct {
	count int // 0 counts as 1

	since          time.Time // of the following sums
	rows, repeated int
}

const (
	// partRows is the number of rows that justifies a further flush, with its fsync and its messages.
	partRows = 500
	// maxParts and shortestPart bound the rate of the flushes.
	maxParts     = 8
	shortestPart = 10 * time.Millisecond
	// The interval stays whole if more than one in rowsPerRepeat rows belongs to a bucket that was also sent in the last interval.
	rowsPerRepeat = 3
	// countedIntervals is how many intervals one choice is based on.
	countedIntervals = 3
)

// repeatWindow returns the age up to which the last version of a row makes the next one a repetition.
// Without peers, a flush delays only this node, and further flushes cost a busy node a tenth more
// CPU time. Such a node therefore divides its interval only for agents that were idle, whose rows
// take the longest to write.
func repeatWindow(interval time.Duration, hasPeers bool) time.Duration {
	window := interval + interval/10 // a timer may be late
	if hasPeers {
		return window
	}
	return max(window, 4*time.Second)
}

// pushed notes how many rows a flush has written, and how many of them were repetitions.
func (p *parts) pushed(now time.Time, interval time.Duration, rows, repeated int) {
	p.rows += rows
	p.repeated += repeated
	intervals := float64(now.Sub(p.since)) / float64(interval)
	if intervals < countedIntervals {
		return
	}
	count := min(int(math.Round(float64(p.rows)/intervals/partRows)), maxParts, int(interval/shortestPart))
	if p.repeated*rowsPerRepeat > p.rows {
		count = 1
	}
	*p = parts{count: count, since: now}
}

// of returns the time between two flushes.
func (p *parts) of(interval time.Duration) time.Duration {
	return interval / time.Duration(max(p.count, 1))
}

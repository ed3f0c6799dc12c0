package flush

import "time"

// beat chooses when the periodic flushes begin. They are never more than the interval apart, plus the slack below.
//
// Waking a process costs several times as much as merging a small page. Nodes with small flushes therefore begin them at multiples of
// the interval on the wall clock, so that a peer receives their pages together. Nothing else depends on how well the clocks agree.
// A node with large flushes keeps the phase of its start: otherwise, a peer would merge all pages in one burst, and its calls would wait.
type beat struct {
	interval  time.Duration
	own       time.Duration // the phase of the start
	phase     time.Duration // own or 0
	lastLarge time.Time
	parts     parts
}

const (
	// largeFlush is the number of rows from which a flush is large. A peer merges that many in about a millisecond.
	largeFlush = 250
	// ownPhaseFor is how long a node keeps its own phase after a large flush. Each change of the phase costs a flush.
	ownPhaseFor = 10 * time.Second
)

func newBeat(now time.Time, interval time.Duration) beat {
	own := phaseOf(now, interval)
	return beat{interval: interval, own: own, phase: own, parts: parts{since: now}}
}

// pushed notes the rows that a flush has sent to the peers; see parts.pushed.
func (b *beat) pushed(now time.Time, rows, repeated int) {
	b.parts.pushed(now, b.interval, rows, repeated)
	switch {
	case rows >= largeFlush:
		b.phase, b.lastLarge = b.own, now
	case rows > 0 && now.Sub(b.lastLarge) >= ownPhaseFor:
		b.phase = 0
	}
}

// wait returns the time until the next flush. A timer may fire a little early by the wall clock, and must not cause a second flush.
func (b *beat) wait(now time.Time) time.Duration {
	slack := b.interval / 100
	step := b.parts.of(b.interval)
	return slack + step - phaseOf(now.Add(slack-b.phase), step)
}

// phaseOf returns the time since the last multiple of the interval on the wall clock.
func phaseOf(t time.Time, interval time.Duration) time.Duration { return t.Sub(t.Truncate(interval)) }

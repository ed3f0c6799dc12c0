package fallback

import (
	"math"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// share is the part of each limit that one process may use. Other processes may be cut off, too.
const share = 0.5

// limit is the share of a limit, as a node has last described it.
type limit struct {
	unit           ratelimit.Unit
	capacity, left float64
	perSecond      float64       // of a limit that refills steadily
	reset, window  time.Duration // of a limit that refills at once
	seen           time.Time
}

func limitOf(s *wire.LimitState, seen time.Time) limit {
	one := float64(ratelimit.WholeQuantity(1))
	l := limit{unit: s.Unit, capacity: share * float64(s.Limit) / one, left: share * float64(s.Remaining) / one, seen: seen}
	switch {
	case s.Unit == ratelimit.Concurrency:
		l.left = math.Inf(1) // The calls that were open then have probably ended.
	case s.Fixed:
		l.reset = time.Duration(s.ResetMS) * time.Millisecond
		l.window = time.Duration(s.WindowMS) * time.Millisecond
	case s.WindowMS > 0:
		l.perSecond = l.capacity * 1000 / float64(s.WindowMS)
	}
	if s.Limit > 0 && s.Unit != ratelimit.Money {
		l.capacity = max(l.capacity, 1)
	}
	return l
}

// nextReset returns when a fixed limit first refills after an instant.
func (l *limit) nextReset(after time.Time) time.Time {
	first := l.seen.Add(l.reset)
	if after.Before(first) {
		return first
	}
	return first.Add((after.Sub(first)/l.window + 1) * l.window)
}

// refilled returns what a level has become between two instants.
func (l *limit) refilled(level float64, from, to time.Time) float64 {
	if l.window > 0 && !to.Before(l.nextReset(from)) {
		return l.capacity
	}
	return min(level+l.perSecond*max(to.Sub(from).Seconds(), 0), l.capacity)
}

// bucket is what is left of a share. The agents of a group use one bucket.
type bucket struct {
	level float64
	at    time.Time
}

// advance refills the bucket. If a node has answered since the last use, its figure counts instead.
func (b *bucket) advance(l *limit, now time.Time) {
	level := l.refilled(l.left, l.seen, now)
	if !b.at.Before(l.seen) {
		level = min(level, l.refilled(b.level, b.at, now))
	}
	b.level = level
	b.at = now
}

// waitFor returns the time until the bucket has a missing amount, or 0 if waiting does not help.
func (b *bucket) waitFor(l *limit, amount float64) time.Duration {
	switch {
	case amount > l.capacity:
		return 0
	case l.window > 0:
		return l.nextReset(b.at).Sub(b.at)
	case l.perSecond > 0:
		return time.Duration(min((amount-b.level)/l.perSecond*float64(time.Second), math.MaxInt64/2)) + time.Millisecond
	}
	return unknownWait
}

package fallback

import (
	"math"
	"slices"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// share is the part of each limit that one process may use. Other processes may be cut off, too.
const share = 0.5

// windowParts bounds the memory of a sliding window: the calls within one part return together.
const windowParts = 32

// limit is the share of a limit, as a node has last described it.
type limit struct {
	unit           ratelimit.Unit
	capacity, left float64
	perSecond      float64       // of a limit that refills steadily
	reset, window  time.Duration // of a limit that refills at once
	sliding        time.Duration // the length of a sliding window, which is full after reset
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
	case s.NextTokenMS > 0 && s.WindowMS > 0:
		l.reset = time.Duration(s.ResetMS) * time.Millisecond
		l.sliding = time.Duration(s.WindowMS) * time.Millisecond
	case s.WindowMS > 0:
		l.perSecond = l.capacity * 1000 / float64(s.WindowMS)
	}
	if s.Limit > 0 {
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
	loans []loan // the missing tokens of a sliding window, in the order of their return
}

// loan is an amount that a sliding window lacks until an instant.
type loan struct {
	amount float64
	until  time.Time
}

// lend takes an amount from a sliding window.
func (b *bucket) lend(l *limit, amount float64, until time.Time) {
	if amount <= 0 {
		return
	}
	b.level -= amount
	part := l.sliding / windowParts
	if n := len(b.loans); n > 0 && !b.loans[n-1].until.Truncate(part).Before(until.Truncate(part)) {
		last := &b.loans[n-1]
		last.amount += amount
		if until.After(last.until) {
			last.until = until
		}
		return
	}
	b.loans = append(b.loans, loan{amount, until})
}

// add changes the level. A sliding window returns no tokens early: a settlement does not say when its
// tokens were taken, so returning them could free the tokens of a later call.
func (b *bucket) add(l *limit, amount float64) {
	if l.sliding > 0 {
		b.lend(l, -amount, b.at.Add(l.sliding))
		return
	}
	b.level += amount
}

// slide is advance for a sliding window. A node does not say when each of its missing tokens returns,
// only when the last one does.
func (b *bucket) slide(l *limit, now time.Time) {
	if b.at.Before(l.seen) {
		b.loans = nil
		b.lend(l, l.capacity-l.left, l.seen.Add(l.reset))
	}
	b.loans = slices.DeleteFunc(b.loans, func(one loan) bool { return !one.until.After(now) })
	b.level = l.capacity
	for _, one := range b.loans {
		b.level -= one.amount
	}
	b.at = now
}

// advance refills the bucket. If a node has answered since the last use, its figure counts instead.
func (b *bucket) advance(l *limit, now time.Time) {
	if l.sliding > 0 {
		b.slide(l, now)
		return
	}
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
	case l.sliding > 0:
		missing := amount - b.level
		for _, one := range b.loans {
			missing -= one.amount
			if missing <= 0 {
				return one.until.Sub(b.at)
			}
		}
	case l.window > 0:
		return l.nextReset(b.at).Sub(b.at)
	case l.perSecond > 0:
		return time.Duration(min((amount-b.level)/l.perSecond*float64(time.Second), math.MaxInt64/2)) + time.Millisecond
	}
	return unknownWait
}

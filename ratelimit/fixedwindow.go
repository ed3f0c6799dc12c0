package ratelimit

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"time"
)

// A fixed window is a bucket that receives the refill of a whole period at the beginning of that period. Unlike a Budget, it needs
// no key for each period, so a period can be as short as a second. Bucket.carry is the time since the beginning of the period.
//
// Nodes that admit calls at the same moment can exceed a window together. The excess is debt, which the next windows repay.

const (
	// shortWindow is the longest period in which the delay between nodes matters.
	shortWindow = int64(time.Minute)
	// windowDebts is the debt of a short window in capacities: what four other nodes can admit before this one hears of it.
	windowDebts = 4
)

// FixedWindow reports whether the limits of the policy that refill are fixed windows, unless they
// state another algorithm.
func (p *Policy) FixedWindow() bool { return p.OwnAlgorithm() == FixedWindow }

// hasEnvoyWindows reports whether the policy has the older spelling of that algorithm, under which
// the refill of a window may differ from its capacity.
func (p *Policy) hasEnvoyWindows() bool { return p.Envoy != nil && p.Envoy.FixedWindow }

func (p *Policy) validateFixedWindow() error {
	fractional := func(s LimitSpec) bool { return s.IntervalSeconds%decimalOne != 0 }
	switch {
	case !p.hasEnvoyWindows():
	case p.Strict() || p.Adaptive():
		return fieldError("envoy.fixed_window", "does not go with mode strict, a pool or an adaptive rate: remove one of them")
	case p.IntervalSeconds%decimalOne != 0 || slices.ContainsFunc(p.Limits, fractional):
		return fieldError("envoy.fixed_window", "needs a whole number in interval_seconds")
	}
	return nil
}

// asFixedWindow returns a limit of the policy as a fixed window with a length in ns.
func (p *Policy) asFixedWindow(l Limit, length int64) Limit {
	l.Period = length
	switch {
	case p.Floor != nil:
	case p.Shadow: // it admits everything, and must not report the excess of one window in the next
		l.Floor = 0
		l.DefaultFloor = false
	case l.Period <= shortWindow:
		l.Floor = min(windowDebts*l.Capacity, maxMicro)
	}
	return l
}

// InlineWindow returns the limit of a request that allows some tokens in each fixed window. The error is a *FieldError.
func InlineWindow(tokens, seconds int64) (Limit, error) {
	if min(tokens, seconds) < 1 || max(tokens, seconds) > MaxTokens {
		return Limit{}, fieldError("limit", "has a number that is not between 1 and %d", int64(MaxTokens))
	}
	return windowPolicy(tokens, Whole(seconds), FixedWindow).Limit(), nil
}

func windowPolicy(tokens int64, length Decimal, algorithm string) Policy {
	return Policy{Name: inlineName, Capacity: tokens, RefillRate: Whole(tokens), IntervalSeconds: length, Terms: Terms{Algorithm: algorithm}}
}

// appendInlineWindow is AppendInline for a fixed window: the capacity, the rate 0/0 and the seconds. That rate is invalid, so
// versions without fixed windows do not take the key for a limit.
func (l *Limit) appendInlineWindow(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(l.Capacity/Token))
	return binary.AppendUvarint(append(b, 0, 0), uint64(l.Period/int64(time.Second)))
}

// parseInlineWindow is ParseInline for what follows the rate 0/0.
func parseInlineWindow(capacity uint64, rest string) (Limit, error) {
	seconds, ok := cutUvarint(&rest)
	l, err := InlineWindow(int64(capacity), int64(seconds))
	if !ok || rest != "" || err != nil {
		return Limit{}, fmt.Errorf("%w: not a fixed window", ErrInvalidInline)
	}
	return l, nil
}

// continuous returns the limit with the same rate that refills all the time.
func (l *Limit) continuous() *Limit {
	return &Limit{RateNum: l.RateNum, RateDen: l.RateDen}
}

// refillWindows is refill for a fixed window that began elapsed ns earlier.
func (l *Limit) refillWindows(dt int64, elapsed uint64) (added, rest uint64) {
	total := uint64(dt) + elapsed
	if total < uint64(l.Period) {
		return 0, total
	}
	rest = total % uint64(l.Period)
	added, _ = l.continuous().refill(int64(total-rest), 0)
	return added, rest
}

// timeForWindows is timeFor for a fixed window that began elapsed ns earlier.
func (l *Limit) timeForWindows(micro int64, elapsed uint64) time.Duration {
	periods := (int64(l.continuous().timeFor(micro, 0))-1)/l.Period + 1
	if periods > math.MaxInt64/l.Period {
		return Never
	}
	return time.Duration(periods*l.Period - int64(elapsed))
}

// carryFor returns the carry of a bucket whose limit changes. If the period changes, the caller must call Align.
func carryFor(carry uint64, old, next *Limit) uint64 {
	switch {
	case old.Period != next.Period:
		return 0
	case old.Period > 0:
		return carry
	}
	return rescale(carry, old.RateDen, next.RateDen)
}

// Align makes the fixed windows of a new bucket begin at multiples of their period on the wall clock; wallMS is the same instant
// as now. From then on they follow the steady clock, so a jump of the wall clock creates no tokens. Other limits need no alignment.
func (b *Bucket) Align(now, wallMS int64, l *Limit) {
	if l.Period == 0 {
		return
	}
	elapsed := (wallMS*int64(time.Millisecond) - (now - b.last)) % l.Period
	if elapsed < 0 {
		elapsed += l.Period
	}
	b.carry = uint64(elapsed)
}

// checkpointTime returns the wall time under which the level is stored. For a fixed window, that is its beginning: the two clocks
// can disagree by a millisecond on whether a window has begun, and Restore would then skip its refill or repeat it.
func (b *Bucket) checkpointTime(now, wallMS int64, l *Limit) int64 {
	if l.Period == 0 {
		return wallMS
	}
	const ms = int64(time.Millisecond)
	began, period := wallMS+(b.last-now-int64(b.carry))/ms, l.Period/ms
	return (began + period/2) / period * period
}

// WindowBegan advances, and returns the instant from which taken tokens count against the present
// fixed or sliding window.
func (b *Bucket) WindowBegan(now int64, l *Limit, v *View) int64 {
	b.Advance(now, l, v)
	if l.Span > 0 {
		return b.last - l.Span
	}
	return b.last - int64(b.carry)
}

// TimeToReset is TimeToFull, but for a fixed window at least the time until its end.
func (b *Bucket) TimeToReset(now int64, l *Limit, v *View) time.Duration {
	b.Advance(now, l, v)
	return b.timeToReset(l, v)
}

func (b *Bucket) timeToReset(l *Limit, v *View) time.Duration {
	if l.Period > 0 && b.level >= l.Capacity {
		return roundUp(time.Duration(l.Period - int64(b.carry)))
	}
	return roundUp(b.timeTo(l.Capacity, l, v))
}

// unpredicted reports whether a fixed window predicts nothing for a peer that has been silent for some time, and until when. No
// refill makes up for a prediction within a window, so the smallest one would withhold the last token.
func (l *Limit) unpredicted(since, t int64) (until int64, nothing bool) {
	if l.Period > shortWindow {
		return math.MaxInt64, true
	}
	until = since + int64(connectedSilence)
	return until, l.Period > 0 && t < until
}

package ratelimit

import (
	"math"
	"math/bits"
	"time"
)

// Limit is a compiled policy, in µtok and ns. It comes from Policy.Limit or
// ParseInline; the zero value limits nothing and must not be used.
type Limit struct {
	Capacity int64 // C: a bucket never holds more
	Floor    int64 // D: a bucket never owes more; but see DefaultFloor
	// RateNum/RateDen is the refill in µtok per ns, reduced.
	RateNum, RateDen uint64
	// Period is the length of a fixed window in ns, whose whole refill arrives at its beginning; 0 refills continuously.
	Period int64
	// Span is the length of a sliding window in ns, whose tokens return that long after they were taken.
	Span int64
	// Name is the name of a limit that a request states. Limits with different names count apart.
	Name       string
	Durability Durability
	// Independent is set if the limit of a request applies whatever policy the agent has. It is no
	// part of the bucket's key.
	Independent bool
	// IsBeside marks the bucket that a request's limit has beside a policy. Its consumption is also in
	// the agent's own bucket, and so is no part of the agent's totals.
	IsBeside bool
	// HoldForever keeps the predicted share of a silent peer for ever.
	HoldForever bool
	// DefaultFloor is set if the policy states no floor. D then grows with the cluster; see FloorAmong.
	DefaultFloor bool
}

// refill returns how many whole µtok arrive in dt ns when carry/RateDen µtok
// had arrived before, and the fraction that is left over:
//
//	added = (dt·RateNum + carry) div RateDen,  rest = … mod RateDen
//
// It uses 128 bits, so it is exact for any dt, and refilling for a and then for b equals refilling for a+b. An amount
// beyond 2^64 is reported as 2^64-1, with the correct remainder.
func (l *Limit) refill(dt int64, carry uint64) (added, rest uint64) {
	if l.Period > 0 {
		return l.refillWindows(dt, carry)
	}
	hi, lo := bits.Mul64(uint64(dt), l.RateNum)
	lo, c := bits.Add64(lo, carry, 0)
	hi += c
	if hi >= l.RateDen {
		return math.MaxUint64, bits.Rem64(hi, lo, l.RateDen)
	}
	return bits.Div64(hi, lo, l.RateDen)
}

// rate is the refill in µtok per ns, for estimates.
func (l *Limit) rate() float64 { return float64(l.RateNum) / float64(l.RateDen) }

// TimeFor returns how many ns it takes to refill micro µtok, rounded up and
// saturating at the greatest Duration.
func (l *Limit) TimeFor(micro int64) time.Duration { return l.timeFor(micro, 0) }

// timeFor is the least dt for which refill(dt, carry) adds micro µtok:
// ceil((micro·RateDen − carry) / RateNum).
func (l *Limit) timeFor(micro int64, carry uint64) time.Duration {
	if micro <= 0 {
		return 0
	}
	if l.Period > 0 {
		return l.timeForWindows(micro, carry)
	}
	hi, lo := bits.Mul64(uint64(micro), l.RateDen)
	lo, borrow := bits.Sub64(lo, carry, 0)
	hi -= borrow // micro ≥ 1 and carry < RateDen: never below zero
	if hi >= l.RateNum {
		return math.MaxInt64
	}
	q, rest := bits.Div64(hi, lo, l.RateNum)
	if rest > 0 {
		q++ // q < 2^64-1 here: rest > 0 needs RateNum ≥ 2, which halves q
	}
	return time.Duration(min(q, math.MaxInt64))
}

// PerSecond is the refill in whole µtok a second, rounded down.
func (l *Limit) PerSecond() int64 {
	added, _ := l.continuous().refill(int64(time.Second), 0)
	return int64(min(added, math.MaxInt64))
}

// TimeToFill is the time from empty to full, C/r.
func (l *Limit) TimeToFill() time.Duration { return l.TimeFor(l.Capacity) }

// rescale turns a fraction of a µtok in 1/from into one in 1/to, rounded down.
func rescale(carry, from, to uint64) uint64 {
	hi, lo := bits.Mul64(carry, to) // carry < from, so the quotient is < to
	q, _ := bits.Div64(hi, lo, from)
	return q
}

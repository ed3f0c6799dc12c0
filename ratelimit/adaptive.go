package ratelimit

import "time"

// The members of a policy for adaptive refill. Without any of them, a bucket refills at
// the policy's rate, always.

// Adaptive reports whether the refill rate of the policy may change, or depends on a pool.
func (p *Policy) Adaptive() bool { return p.Pool != "" || p.MinRate != 0 || p.MaxRate != 0 }

// SharesUpstreams reports whether the policy has a weight or a guarantee in all pools with an upstream.
func (p *Policy) SharesUpstreams() bool { return p.Pool == "" && (p.Weight != 0 || p.Guarantee != nil) }

// StaticRate is RefillRate over IntervalSeconds, in tokens a second.
func (p *Policy) StaticRate() float64 {
	if p.IntervalSeconds == 0 { // the policy has no refill of its own
		return 0
	}
	return float64(p.WithWindowRefills().RefillRate) / float64(p.IntervalSeconds)
}

// GuaranteedRate is the rate that a pool always grants, in tokens a second.
func (p *Policy) GuaranteedRate() float64 {
	if p.Guarantee != nil {
		return p.Guarantee.Float()
	}
	if p.MaxRate != 0 {
		return min(p.StaticRate(), p.MaxRate.Float())
	}
	return p.StaticRate()
}

// SpareWeight is the agent's weight in the division of a pool's spare capacity.
func (p *Policy) SpareWeight() float64 {
	if p.Weight != 0 {
		return p.Weight.Float()
	}
	return max(p.GuaranteedRate(), float64(1)/Token)
}

// LeastRate is the lower bound of an adaptive rate, in tokens a second.
func (p *Policy) LeastRate() float64 {
	switch {
	case p.MinRate != 0:
		return p.MinRate.Float()
	case p.Pool != "":
		return 0
	}
	return p.StaticRate()
}

// MostRate is the upper bound of an adaptive rate, in tokens a second. 0 means that only the pool bounds it.
func (p *Policy) MostRate() float64 {
	switch {
	case p.MaxRate != 0:
		return p.MaxRate.Float()
	case p.Pool != "":
		return 0
	}
	return p.StaticRate()
}

// Float is d as a float.
func (d Decimal) Float() float64 { return float64(d) / decimalOne }

// WithRate returns the limit with another refill in tokens a second, between one µtok a second and the maximum of a
// policy.
func (l Limit) WithRate(tokens float64) Limit {
	micro := min(max(tokens*Token, 1), maxMicro) // a NaN is the least, too
	if !(tokens > 0) {
		micro = 1
	}
	num, den := uint64(micro), uint64(time.Second)
	g := gcd(num, den)
	l.RateNum, l.RateDen = num/g, den/g
	return l
}

// maxNamedPool is the length of a pool's name.
const maxNamedPool = 128

func (p Policy) validateAdaptive() error {
	const greatest = Decimal(maxMicro)
	static := p.StaticRate()
	refills := p.Capacity > 0 && p.Window == nil
	switch {
	case p.Pool != "" && !refills:
		return fieldError("pool", "needs a rate of the policy itself: add capacity, refill_rate and interval_seconds beside its limits; "+
			"a pool with an upstream applies without this field")
	case p.MinRate != 0 && !refills:
		return fieldError("min_rate", "needs a capacity that refills")
	case p.MaxRate != 0 && !refills:
		return fieldError("max_rate", "needs a capacity that refills")
	case len(p.Pool) > maxNamedPool || !withoutControls(p.Pool):
		return fieldError("pool", "must be a name of at most %d bytes without control characters", maxNamedPool)
	case p.Guarantee != nil && (*p.Guarantee < 0 || *p.Guarantee > greatest):
		return fieldError("guarantee", "must be between 0 and %v tokens a second", greatest)
	case p.Weight < 0 || p.Weight > greatest:
		return fieldError("weight", "must be greater than 0 and at most %v", greatest)
	case p.MinRate < 0 || p.MinRate > greatest:
		return fieldError("min_rate", "must be greater than 0 and at most %v tokens a second", greatest)
	case p.MaxRate < 0 || p.MaxRate > greatest:
		return fieldError("max_rate", "must be greater than 0 and at most %v tokens a second", greatest)
	case p.MaxRate != 0 && p.MinRate > p.MaxRate:
		return fieldError("min_rate", "must be at most max_rate")
	case p.Guarantee != nil && p.MaxRate != 0 && *p.Guarantee > p.MaxRate:
		return fieldError("guarantee", "must be at most max_rate")
	case p.Pool == "" && p.MinRate.Float() > static:
		return fieldError("min_rate", "must be at most the policy's own rate, %g tokens a second", static)
	case p.Pool == "" && p.MaxRate != 0 && p.MaxRate.Float() < static*(1-1e-9):
		return fieldError("max_rate", "must be at least the policy's own rate, %g tokens a second", static)
	}
	return nil
}

func withoutControls(s string) bool {
	for i := range len(s) {
		if s[i] < 0x20 || s[i] == 0x7f {
			return false
		}
	}
	return true
}

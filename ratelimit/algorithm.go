package ratelimit

import (
	"cmp"
	"slices"
)

// The algorithms by which a limit returns its tokens. Budgets have calendar periods instead.
const (
	// TokenBucket refills continuously, and allows a burst of its capacity. It is the default.
	TokenBucket = "token-bucket"
	// FixedWindow allows its capacity in each interval. Intervals count from 1970.
	FixedWindow = "fixed-window"
	// SlidingWindow allows its capacity in any span of the interval's length.
	SlidingWindow = "sliding-window"
)

func isWindow(algorithm string) bool { return algorithm == FixedWindow || algorithm == SlidingWindow }

// refills reports whether a limit has an algorithm. Budgets and limits of concurrency have none.
func (s *LimitSpec) refills() bool { return !s.isBudget() && s.Unit != Concurrency }

// AlgorithmOf returns the algorithm of one of the policy's limits, or "" if the limit does not
// refill. A limit that states none has the algorithm of its policy.
func (p *Policy) AlgorithmOf(s *LimitSpec) string {
	if !s.refills() {
		return ""
	}
	return cmp.Or(s.Algorithm, p.OwnAlgorithm())
}

// OwnAlgorithm returns the algorithm of the policy's own capacity, if that refills.
func (p *Policy) OwnAlgorithm() string {
	if p.hasEnvoyWindows() {
		return FixedWindow
	}
	return cmp.Or(p.Algorithm, TokenBucket)
}

// StatesWindow reports whether the field Algorithm of the policy or of a limit names a window.
func (p *Policy) StatesWindow() bool {
	return isWindow(p.Algorithm) || slices.ContainsFunc(p.Limits, func(s LimitSpec) bool { return isWindow(s.Algorithm) })
}

// WithWindowRefills returns the policy with a refill rate for each window that states none. A window
// returns its whole capacity in each interval, so the rate is the capacity. The rest of this package
// validates and compiles that form.
func (p Policy) WithWindowRefills() Policy {
	if !p.StatesWindow() {
		return p
	}
	if p.hasOwnWindow() && p.RefillRate == 0 {
		p.RefillRate = Whole(p.Capacity)
	}
	p.Limits = slices.Clone(p.Limits)
	for i := range p.Limits {
		if s := &p.Limits[i]; isWindow(p.AlgorithmOf(s)) && s.RefillRate == 0 {
			s.RefillRate = s.Capacity
		}
	}
	return p
}

// WithoutWindowRefills is the reverse of WithWindowRefills. In this form, a user can change the
// capacity of a window without having to change its rate, too.
func (p Policy) WithoutWindowRefills() Policy {
	if !p.StatesWindow() {
		return p
	}
	if p.hasOwnWindow() && p.RefillRate == Whole(p.Capacity) {
		p.RefillRate = 0
	}
	p.Limits = slices.Clone(p.Limits)
	for i := range p.Limits {
		if s := &p.Limits[i]; isWindow(p.AlgorithmOf(s)) && s.RefillRate == s.Capacity {
			s.RefillRate = 0
		}
	}
	return p
}

func (p *Policy) hasOwnWindow() bool {
	return isWindow(p.Algorithm) && p.Window == nil && p.Capacity > 0 && p.Capacity <= MaxTokens
}

// validateAlgorithms checks a policy in the form of WithWindowRefills.
func (p *Policy) validateAlgorithms() error {
	if err := validateAlgorithmName(p.Algorithm); err != nil {
		return err
	}
	if p.hasEnvoyWindows() && cmp.Or(p.Algorithm, FixedWindow) != FixedWindow {
		return fieldError("algorithm", "contradicts envoy.fixed_window: remove one of them")
	}
	ownRefills := p.Capacity > 0 && p.Window == nil
	if isWindow(p.Algorithm) && !ownRefills && !slices.ContainsFunc(p.Limits, func(s LimitSpec) bool { return s.refills() }) {
		return fieldError("algorithm", "has no effect, because the policy has no limit with interval_seconds: remove it")
	}
	if p.hasOwnWindow() {
		if p.Adaptive() {
			return fieldError("algorithm", "%s does not go with a pool or an adaptive rate: use %s, or put the window into limits",
				p.Algorithm, TokenBucket)
		}
		if err := p.validateWindow(p.Algorithm, &p.Terms, p.RefillRate == Whole(p.Capacity), p.IntervalSeconds); err != nil {
			return err
		}
	}
	for i := range p.Limits {
		if err := p.validateAlgorithmOf(&p.Limits[i]); err != nil {
			return inLimit(i, err)
		}
	}
	return nil
}

func validateAlgorithmName(algorithm string) error {
	if algorithm != "" && algorithm != TokenBucket && !isWindow(algorithm) {
		return fieldError("algorithm", "must be %s, %s or %s", TokenBucket, FixedWindow, SlidingWindow)
	}
	return nil
}

func (p *Policy) validateAlgorithmOf(s *LimitSpec) error {
	if err := validateAlgorithmName(s.Algorithm); err != nil {
		return err
	}
	algorithm := cmp.Or(s.Algorithm, p.Algorithm)
	switch {
	case !s.refills() && s.Algorithm != "":
		return fieldError("algorithm", "is for limits with interval_seconds, and not for budgets or concurrency: remove it")
	case !s.refills() || !isWindow(algorithm):
		return nil
	case s.Capacity == 0: // it denies every call, and needs no length
		return p.validateWindow(algorithm, &s.Terms, true, cmp.Or(s.IntervalSeconds, idleInterval))
	}
	return p.validateWindow(algorithm, &s.Terms, s.RefillRate == s.Capacity, s.IntervalSeconds)
}

func (p *Policy) validateWindow(algorithm string, t *Terms, refillsCapacity bool, length Decimal) error {
	switch {
	case length <= 0:
		return fieldError("interval_seconds", "is missing: it is the length of the window")
	case !refillsCapacity:
		return fieldError("refill_rate", "differs from the capacity, which a %s returns in each interval: remove it, or use %s",
			algorithm, TokenBucket)
	case algorithm == FixedWindow && length%decimalOne != 0:
		return fieldError("interval_seconds", "of a %s must be a whole number: use %s for a fraction", FixedWindow, SlidingWindow)
	case p.strict(t):
		return fieldError("algorithm", "%s does not go with mode strict: use %s, or a budget with a calendar window", algorithm, TokenBucket)
	}
	return nil
}

// withAlgorithm returns the compiled token bucket of a limit as the window that the limit asks for.
func (p *Policy) withAlgorithm(l Limit, algorithm string, interval Decimal) Limit {
	length := int64(interval) * 1000
	switch algorithm {
	case FixedWindow:
		return p.asFixedWindow(l, length)
	case SlidingWindow:
		l.Span = length
	}
	return l
}

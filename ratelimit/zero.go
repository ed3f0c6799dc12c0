package ratelimit

import (
	"cmp"
	"slices"
)

// A limit of 0 denies every call. Its bucket has the smallest capacity and goes on counting, so that raising the limit again
// makes no tokens.
//
// Policy.Capacity is 0 in a policy that has no capacity of its own. An own capacity of 0 is therefore an element of Limits with
// the name CapacityName; the refill and the terms stay in the policy.

// ZeroCapacity reports whether the policy has a capacity of its own, and that is 0.
func (p *Policy) ZeroCapacity() bool {
	return p.Capacity == 0 && slices.ContainsFunc(p.Limits, isZeroCapacity)
}

func isZeroCapacity(s LimitSpec) bool {
	return s.Name == CapacityName && s.Capacity == 0 && s.Unit == Tokens && s.Scope == "" && s.RefillRate == 0 && s.Window == nil &&
		!s.Shadow &&
		s.OnExhaustion == ""
}

// ReadCapacities completes a decoded policy, in which a capacity of 0 and a missing one look the same. own reports whether the
// text had the capacity of the policy, and limit whether it had that of a limit.
func (p *Policy) ReadCapacities(own bool, limit func(i int) bool) error {
	for i := range p.Limits {
		if !limit(i) {
			return inLimit(i, fieldError("capacity", "is missing"))
		}
	}
	// Version 0.1.0 reads 0 as "none" in a policy that is complete without a capacity.
	complete := (len(p.Limits) > 0 || p.Parent != "") && p.RefillRate == 0 && p.Window == nil
	if own && (p.Capacity != 0 || !complete) {
		p.SetCapacity(p.Capacity)
	}
	return nil
}

// SetCapacity sets the policy's own capacity. 0 denies every call.
func (p *Policy) SetCapacity(tokens int64) {
	p.Capacity, p.Limits = tokens, slices.DeleteFunc(slices.Clone(p.Limits), isZeroCapacity)
	if tokens == 0 {
		p.Limits = append(p.Limits, LimitSpec{Name: CapacityName})
	}
}

// idleInterval is the refill interval of a limit of 0 that has neither a refill nor a window.
const idleInterval Decimal = 3600 * decimalOne

// smallest returns a policy whose own capacity is 0 with the smallest capacity instead.
func (p Policy) smallest() Policy {
	p.SetCapacity(1)
	if p.Window == nil && (p.RefillRate == 0 || isWindow(p.Algorithm)) {
		p.RefillRate, p.IntervalSeconds = Whole(1), cmp.Or(p.IntervalSeconds, idleInterval)
	}
	return p
}

// smallest returns a limit of 0 with the smallest capacity instead.
func (s LimitSpec) smallest() *LimitSpec {
	s.Capacity = WholeQuantity(1)
	if s.Unit == Money {
		s.Capacity = 1
	}
	if !s.isBudget() && s.RefillRate == 0 && s.Unit != Concurrency {
		s.RefillRate, s.IntervalSeconds = s.Capacity, idleInterval
	}
	return &s
}

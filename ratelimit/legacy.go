package ratelimit

import (
	"slices"
	"strconv"
)

// Fallback returns the policy that nodes of version 0.1.0 apply instead of a valid one, and whether it differs. They would drop
// a policy with a limit that they do not know, and its other limits with it.
//
//   - A budget above MaxTokens has that size.
//   - A limit of 0 admits one call of all its agents together.
//   - A limit of a token class never denies, and weights do not apply: to those nodes, no token has a class.
//
// Deprecated: No node uses the result any more, because nodes refuse members of that version.
func (p Policy) Fallback() (old Policy, differs bool) {
	old = p
	old.Limits = slices.Clone(p.Limits)
	if p.ZeroCapacity() {
		old = Policy{Name: p.Name, Match: p.Match, Parent: p.Parent, Limits: old.Limits, Terms: Terms{Shadow: p.Shadow}}
		old.Limits[slices.IndexFunc(old.Limits, isZeroCapacity)].OnExhaustion = p.OnExhaustion
	}
	bound := func(amounts ...*Quantity) {
		for _, q := range amounts {
			if most := WholeQuantity(MaxTokens); *q > most {
				*q, differs = most, true
			}
		}
	}
	if old.Capacity > MaxTokens {
		old.Capacity, differs = MaxTokens, true
	}
	bound(&old.Rollover)
	for i := range old.Limits {
		s := &old.Limits[i]
		switch {
		case s.Capacity == 0 && s.Unit == Concurrency:
			*s, differs = *s.smallest(), true
		case s.Capacity == 0 || s.Unit.IsClass():
			*s, differs = placeholder(i, s.Capacity == 0 && !s.Shadow && s.OnExhaustion != ExhaustionFlag), true
		default:
			bound(&s.Capacity, &s.Rollover)
		}
	}
	return old, differs
}

// placeholder stands for the i-th limit, and names the remedy in responses.
func placeholder(i int, denies bool) LimitSpec {
	return LimitSpec{
		Name: "upgrade-this-node." + strconv.Itoa(i), Unit: Requests, Scope: ScopeGroup, Capacity: WholeQuantity(1),
		RefillRate: Requests.Quantity(1), IntervalSeconds: Whole(9_000_000_000), Terms: Terms{Shadow: !denies},
	}
}

// Simplified returns the policy for nodes that know no prepaid balances, limits for certain models or continued sums, and whether it
// differs. exact is false if such a node would count in other buckets than this one, which a strict limit cannot allow.
//
//   - A renamed limit has the name in its keys.
//   - A prepaid balance admits one call of all its agents together.
//   - A limit for certain models never denies.
//
// Deprecated: No node uses the result any more, because nodes refuse members of those versions.
func (p Policy) Simplified() (old Policy, differs, exact bool) {
	old = p
	old.Continued, old.Limits = Continued{}, slices.Clone(p.Limits)
	differs = p.Continued != Continued{}
	exact = !differs
	for i := range old.Limits {
		s := &old.Limits[i]
		switch {
		case s.Prepaid || len(s.Models) > 0:
			*s = placeholder(i, len(s.Models) == 0 && !s.Shadow && s.OnExhaustion != ExhaustionFlag)
			differs, exact = true, false
		case s.Continued != Continued{}:
			differs, exact = true, exact && s.Continued.End == 0 && s.key() != CapacityName
			if s.key() != CapacityName {
				s.Name = s.key()
			}
			s.Continued = Continued{}
		}
	}
	return old, differs, exact
}

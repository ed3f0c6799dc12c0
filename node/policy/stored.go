package policy

import (
	"encoding/json"

	"github.com/openclaw/clawd/ratelimit"
)

// Stored is the value of a policy's register. Versions of clawd without strict limits would ignore the
// mode of a policy, and exceed it. They read another policy instead, which admits one call of one token
// and no more, and whose limits say why. They ignore the other members.
type Stored struct {
	ratelimit.Policy
	Strict *ratelimit.Policy `json:"strict,omitempty"`
	// Full is the policy if older versions read its Fallback.
	Full *ratelimit.Policy `json:"full,omitempty"`
}

// Store returns the value for a policy.
func Store(p ratelimit.Policy) Stored {
	if !p.Strict() {
		if old, differs := p.Fallback(); differs {
			return Stored{Policy: old, Full: &p}
		}
		return Stored{Policy: p}
	}
	s := Stored{Strict: &p, Policy: ratelimit.Policy{Name: p.Name, Match: p.Match}}
	for _, unit := range []ratelimit.Unit{ratelimit.Tokens, ratelimit.Requests, ratelimit.Money} {
		least := ratelimit.WholeQuantity(1)
		if unit == ratelimit.Money {
			least = 1
		}
		s.Limits = append(s.Limits, ratelimit.LimitSpec{
			Name: "upgrade-this-node." + unit.String(), Unit: unit, Scope: ratelimit.ScopeGroup, Capacity: least,
			RefillRate: unit.Quantity(1), IntervalSeconds: ratelimit.Whole(9_000_000_000),
		})
	}
	return s
}

// Validate checks the policy that this version applies.
func (s Stored) Validate() error {
	if s.Strict != nil {
		return s.Strict.Validate()
	}
	if s.Full != nil {
		return s.Full.Validate()
	}
	return s.Policy.Validate()
}

// load is the reverse of Store.
func load(value []byte) (p ratelimit.Policy, readable bool) {
	var s Stored
	if json.Unmarshal(value, &s) != nil || s.Validate() != nil {
		return p, false
	}
	if s.Full != nil {
		return *s.Full, true
	}
	if s.Strict == nil {
		return s.Policy, true
	}
	return *s.Strict, true
}

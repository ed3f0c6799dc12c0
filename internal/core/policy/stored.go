package policy

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/openclaw/clawd/crdt"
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
	// Latest is the policy if older versions read its Simplified form. Continued has what its edited limits keep, by their names.
	Latest    *ratelimit.Policy              `json:"latest,omitempty"`
	Continued map[string]ratelimit.Continued `json:"continued,omitempty"`
	// Assume names the limits with unknown_cost=assume. Older versions would drop a policy with that value, so they read the default.
	Assume []string `json:"assume,omitempty"`
	// CountsAs is that of a renamed policy. Older versions count its shared limits from zero, under its new name.
	CountsAs string `json:"counts_as,omitempty"`
	// Lineage is that of a team or a member. Older versions drop it when they edit the policy, which then replaces all fields.
	Lineage *Lineage `json:"lineage,omitempty"`
}

// Store returns the value for a policy.
func Store(p ratelimit.Policy) Stored {
	var assume []string
	p.Limits = slices.Clone(p.Limits)
	for i := range p.Limits {
		if l := &p.Limits[i]; l.UnknownCost == ratelimit.UnknownCostAssume {
			assume = append(assume, l.Name)
			l.UnknownCost = ""
		}
	}
	s := storeLatest(p)
	s.Assume = assume
	s.CountsAs = p.CountsAs
	return s
}

func storeLatest(p ratelimit.Policy) Stored {
	old, differs, exact := p.Simplified()
	if !differs {
		return storeSimple(p)
	}
	s := refusing(&p)
	if exact || !p.Strict() {
		s = storeSimple(old)
	}
	s.Latest, s.Continued = &p, make(map[string]ratelimit.Continued)
	eachContinued(&p, func(name string, c *ratelimit.Continued) {
		if *c != (ratelimit.Continued{}) {
			s.Continued[name] = *c
		}
	})
	return s
}

func eachContinued(p *ratelimit.Policy, fn func(name string, c *ratelimit.Continued)) {
	fn(ratelimit.CapacityName, &p.Continued)
	for i := range p.Limits {
		if l := &p.Limits[i]; l.Name != ratelimit.CapacityName {
			fn(l.Name, &l.Continued)
		}
	}
}

func storeSimple(p ratelimit.Policy) Stored {
	if !p.Strict() {
		if old, differs := p.Fallback(); differs {
			return Stored{Policy: old, Full: &p}
		}
		return Stored{Policy: p}
	}
	s := refusing(&p)
	s.Strict = &p
	return s
}

// refusing returns the value for nodes that would exceed a strict policy.
func refusing(p *ratelimit.Policy) Stored {
	s := Stored{Policy: ratelimit.Policy{Name: p.Name, Match: p.Match}}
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
	if s.CountsAs != "" && crdt.ValidName(s.CountsAs) != nil {
		return fmt.Errorf("%w: it counts under an invalid name", ratelimit.ErrInvalidPolicy)
	}
	for name, c := range s.Continued {
		if c.Key != "" && crdt.ValidLimitName(c.Key) != nil || c.End != 0 && (ratelimit.Window{Unit: c.Unit}).Validate() != nil {
			return fmt.Errorf("%w: limit %q continues an invalid sum", ratelimit.ErrInvalidPolicy, name)
		}
	}
	if s.Latest != nil {
		return s.Latest.Validate()
	}
	if s.Strict != nil {
		return s.Strict.Validate()
	}
	if s.Full != nil {
		return s.Full.Validate()
	}
	return s.Policy.Validate()
}

// load is the reverse of Store.
func load(value []byte) (p ratelimit.Policy, lineage *Lineage, readable bool) {
	var s Stored
	if json.Unmarshal(value, &s) != nil || s.Validate() != nil {
		return p, nil, false
	}
	if s.Latest != nil {
		eachContinued(s.Latest, func(name string, c *ratelimit.Continued) { *c = s.Continued[name] })
	}
	p = *cmp.Or(s.Latest, s.Full, s.Strict, &s.Policy)
	p.CountsAs = s.CountsAs
	for i := range p.Limits {
		if l := &p.Limits[i]; l.Unit == ratelimit.Money && slices.Contains(s.Assume, l.Name) {
			l.UnknownCost = ratelimit.UnknownCostAssume
		}
	}
	return p, s.Lineage, true
}

package policy

import (
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// Stored is the value of a policy's register: the JSON of the policy, and what that JSON omits. The
// policy is in one of three members, and the first that is set applies:
//
//   - Latest, if a limit was renamed or has changed its window, and continues its earlier sum. The
//     embedded Policy then has only the name.
//   - A legacy member, which only earlier releases have written. The embedded Policy is then a
//     decoy for releases that would have misread the real one; see legacyMembers.
//   - The embedded Policy.
type Stored struct {
	ratelimit.Policy
	// Continued has, by the names of the limits, what each edited limit keeps of its earlier form,
	// so that the edit grants no second budget. Release 0.9.0 reads Continued only beside Latest.
	Latest    *ratelimit.Policy              `json:"latest,omitempty"`
	Continued map[string]ratelimit.Continued `json:"continued,omitempty"`
	// CountsAs is the name under which a renamed policy counts its shared limits.
	CountsAs string `json:"counts_as,omitempty"`
	// Lineage has the stamps by which a team, a member or a renamed policy merges field by field.
	// It is nil for a policy that a later write replaces as a whole.
	Lineage *Lineage `json:"lineage,omitempty"`

	legacyMembers
}

// Store returns the value for a policy.
func Store(p ratelimit.Policy) Stored {
	// Release 0.9.0 ignores the algorithm, and would drop a policy without refill rates. With them, it
	// applies a window as a token bucket of the same rate after a rollback.
	p = p.WithWindowRefills().WithRunWindows()
	continued := make(map[string]ratelimit.Continued)
	eachContinued(&p, func(name string, c *ratelimit.Continued) {
		if *c != (ratelimit.Continued{}) {
			continued[name] = *c
		}
	})
	if len(continued) == 0 {
		return Stored{Policy: p, CountsAs: p.CountsAs}
	}
	return Stored{Policy: ratelimit.Policy{Name: p.Name}, Latest: &p, Continued: continued, CountsAs: p.CountsAs}
}

func eachContinued(p *ratelimit.Policy, fn func(name string, c *ratelimit.Continued)) {
	fn(ratelimit.CapacityName, &p.Continued)
	for i := range p.Limits {
		if l := &p.Limits[i]; l.Name != ratelimit.CapacityName {
			fn(l.Name, &l.Continued)
		}
	}
}

// applied returns the member of the value that has the policy.
func (s *Stored) applied() *ratelimit.Policy { return cmp.Or(s.Latest, s.behindDecoy(), &s.Policy) }

// Validate checks the policy that this version applies.
func (s Stored) Validate() error {
	if s.CountsAs != "" && crdt.ValidName(s.CountsAs) != nil {
		return fmt.Errorf("%w: it counts under an invalid name", ratelimit.ErrInvalidPolicy)
	}
	for name, c := range s.Continued {
		// Key is the limit's name in the keys of its buckets. End is set if a sum of an earlier
		// window continues, and Unit is then the calendar unit of that window.
		if c.Key != "" && crdt.ValidLimitName(c.Key) != nil || c.End != 0 && (ratelimit.Window{Unit: c.Unit}).Validate() != nil {
			return fmt.Errorf("%w: limit %q continues an invalid sum", ratelimit.ErrInvalidPolicy, name)
		}
	}
	return s.applied().Validate()
}

// load is the reverse of Store.
func load(value []byte) (p ratelimit.Policy, lineage *Lineage, readable bool) {
	var s Stored
	if json.Unmarshal(value, &s) != nil || s.Validate() != nil {
		return p, nil, false
	}
	p = s.applied().WithoutWindowRefills()
	eachContinued(&p, func(name string, c *ratelimit.Continued) { *c = s.Continued[name] })
	p.CountsAs = s.CountsAs
	s.restoreAssumptions(&p)
	return p, s.Lineage, true
}

package policy

import (
	"cmp"
	"slices"

	"github.com/openclaw/clawd/ratelimit"
)

// Releases up to 0.9.0 worked in one cluster with all earlier ones. If an earlier release would
// have misread a policy, they stored a decoy for that release, and the real policy in a further
// member. For example, a strict policy was stored as limits named "upgrade-this-node" that admit
// one call. This file reads those members. Nothing writes them any more.

// legacyMembers are the members of a stored policy that only earlier releases have written.
type legacyMembers struct {
	// Strict is a policy with a strict limit.
	Strict *ratelimit.Policy `json:"strict,omitempty"`
	// Full is a policy with a limit of 0, of a token class, or of a very large amount.
	Full *ratelimit.Policy `json:"full,omitempty"`
	// Assume names the limits whose unknown_cost is "assume". The limits themselves omit that value.
	Assume []string `json:"assume,omitempty"`
}

// behindDecoy returns nil if the value has no decoy.
func (m *legacyMembers) behindDecoy() *ratelimit.Policy { return cmp.Or(m.Full, m.Strict) }

func (m *legacyMembers) restoreAssumptions(p *ratelimit.Policy) {
	for i := range p.Limits {
		if l := &p.Limits[i]; l.Unit == ratelimit.Money && slices.Contains(m.Assume, l.Name) {
			l.UnknownCost = ratelimit.UnknownCostAssume
		}
	}
}

package policy

import (
	"cmp"

	"github.com/openclaw/clawd/ratelimit"
)

// State is what the JSON of a policy omits: the names under which its limits count. The audit log
// keeps it beside that JSON, so that a change can be undone.
//
// The key of a bucket contains names. If a renamed limit or policy counted under its new name, it
// would begin a new sum, and an agent that had spent 900 of 1,000 tokens would get another 1,000.
// So a limit keeps its earlier key in Continued, and a policy keeps in CountsAs the name in the
// keys of the buckets that its agents share.
type State struct {
	// Continued has what edited limits keep, by their names.
	Continued map[string]ratelimit.Continued `json:"continued,omitempty"`
	CountsAs  string                         `json:"counts_as,omitempty"`
	// InlineMode tells a policy with the mode "both" from one that an earlier release has logged.
	InlineMode string `json:"inline,omitempty"`
}

// StateOf returns the state of a stored policy.
func StateOf(p ratelimit.Policy) State {
	stored := Store(p)
	return State{Continued: stored.Continued, CountsAs: stored.CountsAs, InlineMode: cmp.Or(p.StatedInlineMode(), ratelimit.InlineBoth)}
}

// Restore gives the state to a policy that was read from its JSON.
func (s *State) Restore(p *ratelimit.Policy) {
	eachContinued(p, func(name string, c *ratelimit.Continued) { *c = s.Continued[name] })
	p.CountsAs = s.CountsAs
	p.InlineMode = s.InlineMode
}

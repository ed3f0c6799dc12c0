package policy

import "github.com/openclaw/clawd/ratelimit"

// State is what the JSON of a policy omits: the names under which its limits count.
type State struct {
	// Continued has what edited limits keep, by their names.
	Continued map[string]ratelimit.Continued `json:"continued,omitempty"`
	CountsAs  string                         `json:"counts_as,omitempty"`
}

// StateOf returns the state of a stored policy.
func StateOf(p ratelimit.Policy) State {
	stored := Store(p)
	return State{Continued: stored.Continued, CountsAs: stored.CountsAs}
}

// Restore gives the state to a policy that was read from its JSON.
func (s *State) Restore(p *ratelimit.Policy) {
	eachContinued(p, func(name string, c *ratelimit.Continued) { *c = s.Continued[name] })
	p.CountsAs = s.CountsAs
}

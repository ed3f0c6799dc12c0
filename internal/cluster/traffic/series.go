package traffic

// Kind says what a series counts. Its values are stored.
type Kind byte

const (
	// Policy is the calls under a stored policy, a team, or the default policy.
	Policy Kind = 'p'
	// Inline is the calls under a limit that callers send with their requests.
	Inline Kind = 'i'
	// Other is the calls of a tenant for which there was no room in a series of their own.
	Other Kind = 'o'
)

// Series names one sequence of counts.
type Series struct {
	Tenant string
	Kind   Kind
	Name   string // empty for Other, and for inline limits without a name
	Pool   string // from which the calls draw, if any
}

// Counts are the calls of some time, and their whole tokens.
type Counts struct {
	Allowed       uint64 `json:"allowed,omitempty"`
	Denied        uint64 `json:"denied,omitempty"`
	AllowedTokens uint64 `json:"allowed_tokens,omitempty"`
	DeniedTokens  uint64 `json:"denied_tokens,omitempty"`
	// GainedTokens estimates how many of the allowed tokens the fixed rate of an adaptive policy would have denied.
	GainedTokens uint64 `json:"gained_tokens,omitempty"`
}

// Add adds other counts.
func (c *Counts) Add(more *Counts) {
	c.Allowed += more.Allowed
	c.Denied += more.Denied
	c.AllowedTokens += more.AllowedTokens
	c.DeniedTokens += more.DeniedTokens
	c.GainedTokens += more.GainedTokens
}

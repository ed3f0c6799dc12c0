package ratelimit

// What EnvoyTerms.Always may be.
const (
	AlwaysAllow = "allow"
	AlwaysDeny  = "deny"
)

const (
	maxReplaces = 64
	maxAliasLen = 2048
)

// EnvoyTerms make a policy one for descriptors of Envoy: the wildcards of its pattern do not match '/', which separates the
// entries of a descriptor. FixedWindow and Alias apply to all interfaces; only the rate limit service for Envoy reads the others.
type EnvoyTerms struct {
	// Always is AlwaysAllow or AlwaysDeny for descriptors that get this answer without counting.
	Always string `json:"always,omitempty"`
	// Replaces names the policies that do not apply to a request in which this one matches a descriptor.
	Replaces []string `json:"replaces,omitempty"`
	// FixedWindow makes the limits of the policy receive the whole refill of an interval at its beginning. Intervals count from 1970.
	FixedWindow bool `json:"fixed_window,omitempty"`
	// Alias is a second pattern, which may be longer than Match. The longer of the two matches descriptors, and the shorter one
	// the agents that stand for those whose name is too long.
	Alias string `json:"alias,omitempty"`
	// Imported makes responses those of envoyproxy/ratelimit: they add no HTTP fields, and call the limit Name.
	Imported bool `json:"imported,omitempty"`
	// Name is the name of an imported limit in its file.
	Name string `json:"name,omitempty"`
}

func (t *EnvoyTerms) validate(p *Policy) error {
	switch {
	case t == nil:
		return nil
	case t.Always != "" && t.Always != AlwaysAllow && t.Always != AlwaysDeny:
		return fieldError("envoy.always", "must be %s or %s", AlwaysAllow, AlwaysDeny)
	case len(t.Replaces) > maxReplaces:
		return fieldError("envoy.replaces", "has more than %d elements", maxReplaces)
	case len(t.Alias) > maxAliasLen || !withoutControls(t.Alias):
		return fieldError("envoy.alias", "must have at most %d bytes, and no control characters", maxAliasLen)
	case len(t.Name) > maxMatchLen || !withoutControls(t.Name):
		return fieldError("envoy.name", "must have at most %d bytes, and no control characters", maxMatchLen)
	}
	for _, name := range t.Replaces {
		if name == "" || name == p.Name || len(name) > maxMatchLen || !withoutControls(name) {
			return fieldError("envoy.replaces", "must contain names of other policies")
		}
	}
	return p.validateFixedWindow()
}

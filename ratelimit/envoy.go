package ratelimit

// What EnvoyTerms.Always may be.
const (
	AlwaysAllow = "allow"
	AlwaysDeny  = "deny"
)

const maxReplaces = 64

// EnvoyTerms make a policy one for descriptors of Envoy: the wildcards of its pattern do not match '/', which separates the
// entries of a descriptor. Only the rate limit service for Envoy reads the fields.
type EnvoyTerms struct {
	// Always is AlwaysAllow or AlwaysDeny for descriptors that get this answer without counting.
	Always string `json:"always,omitempty"`
	// Replaces names the policies that do not apply to a request in which this one matches a descriptor.
	Replaces []string `json:"replaces,omitempty"`
}

func (t *EnvoyTerms) validate(policy string) error {
	switch {
	case t == nil:
		return nil
	case t.Always != "" && t.Always != AlwaysAllow && t.Always != AlwaysDeny:
		return fieldError("envoy.always", "must be %s or %s", AlwaysAllow, AlwaysDeny)
	case len(t.Replaces) > maxReplaces:
		return fieldError("envoy.replaces", "has more than %d elements", maxReplaces)
	}
	for _, name := range t.Replaces {
		if name == "" || name == policy || len(name) > maxMatchLen || !withoutControls(name) {
			return fieldError("envoy.replaces", "must contain names of other policies")
		}
	}
	return nil
}

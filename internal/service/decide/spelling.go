package decide

import (
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/openclaw/clawd/api"
)

// Spelling returns the name under which an agent is stored, or will be.
func (s *Decider) Spelling(tenant, agent string) string {
	for i := range len(agent) {
		if agent[i] >= utf8.RuneSelf {
			return s.storedSpelling(tenant, agent)
		}
	}
	return agent
}

func (s *Decider) storedSpelling(tenant, agent string) string {
	composed, decomposed := norm.NFC.String(agent), norm.NFD.String(agent)
	if composed == agent && decomposed == agent || len(composed) > api.MaxNameBytes {
		return agent
	}
	for _, name := range [...]string{agent, composed, decomposed} {
		// A store that fails reports it to the call itself.
		if found, err := s.replica.HasAgent(tenant, name); found || err != nil {
			return name
		}
	}
	return composed
}

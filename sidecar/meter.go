package sidecar

import (
	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/rating"
)

// meter adds up what a call of a model has used so far.
type meter struct {
	model          string // as the request names it, or else the answer
	prompt, output uint64 // estimated
	stated         bool
	usage          rating.Usage
	bytes          int    // generated since the usage was stated
	complete       bool   // the model has generated the whole answer
	onEnd          func() // settles the call; may be nil
}

// add reads an event, or a part of a whole answer.
func (m *meter) add(a *answer) {
	if m.model == "" {
		m.model = string(a.model)
	}
	u := &m.usage
	if len(a.tier) > 0 && u.ServiceTier != string(a.tier) {
		u.ServiceTier = string(a.tier)
	}
	if !a.stated {
		m.bytes += a.generated
		return
	}
	m.stated, m.bytes = true, 0 // each number is a total
	u.InputTokens = max(u.InputTokens, a.usage.InputTokens)
	u.OutputTokens = max(u.OutputTokens, a.usage.OutputTokens)
	u.CachedInputTokens = max(u.CachedInputTokens, a.usage.CachedInputTokens)
	u.ReasoningTokens = max(u.ReasoningTokens, a.usage.ReasoningTokens)
	u.CacheWriteTokens = max(u.CacheWriteTokens, a.usage.CacheWriteTokens)
	u.AudioInputTokens = max(u.AudioInputTokens, a.usage.AudioInputTokens)
	u.AudioOutputTokens = max(u.AudioOutputTokens, a.usage.AudioOutputTokens)
}

// end reports that the program is about to get the last part of the answer. It may start its next call at once, so this one
// must not hold its estimate any longer.
func (m *meter) end() {
	if m.onEnd != nil {
		m.onEnd()
	}
}

// total returns what the call has used. A complete answer that states nothing costs the estimate.
func (m *meter) total() Used {
	u := m.usage
	u.Requests = 1
	if u.InputTokens == 0 {
		u.InputTokens = m.prompt
	}
	u.OutputTokens += tokensIn(m.bytes)
	if m.complete && !m.stated && m.bytes == 0 {
		u.OutputTokens = m.output
	}
	used := Used{Usage: billable(u)}
	if api.CheckAgent("model", m.model) == nil { // both kinds of names have the same rules
		used.Model = m.model
	}
	return used
}

// billable makes usage valid. What a provider reports may be nonsense, and its parts may overlap.
func billable(u rating.Usage) rating.Usage {
	u.InputTokens = min(u.InputTokens, rating.MaxQuantity)
	u.CachedInputTokens = min(u.CachedInputTokens, u.InputTokens)
	u.CacheWriteTokens = min(u.CacheWriteTokens, u.InputTokens-u.CachedInputTokens)
	u.AudioInputTokens = min(u.AudioInputTokens, u.InputTokens-u.CachedInputTokens-u.CacheWriteTokens)
	u.OutputTokens = min(u.OutputTokens, rating.MaxQuantity)
	u.ReasoningTokens = min(u.ReasoningTokens, u.OutputTokens)
	u.AudioOutputTokens = min(u.AudioOutputTokens, u.OutputTokens-u.ReasoningTokens)
	ordinary := u.ServiceTier == "default" || u.ServiceTier == "standard" || u.ServiceTier == "auto"
	if ordinary || u.Validate() != nil {
		u.ServiceTier = ""
	}
	return u
}

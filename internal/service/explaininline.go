package service

import (
	"fmt"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// inlineTexts describes each limit that callers have sent for an agent, if that adds something to
// the sentences about the deciding bucket.
func inlineTexts(a *wire.Agent) (texts []string) {
	if a.PolicySource != ratelimit.SourceInline {
		return besideTexts(a)
	}
	unnamed := 0
	for i := range a.Buckets {
		b := &a.Buckets[i]
		if b.Source != ratelimit.SourceInline || b.Beside {
			continue
		}
		if b.Name == "" {
			unnamed++
		}
		text := fmt.Sprintf("The limit %s has %d left.", inlineLabel(b.Name, &b.Policy), b.Level)
		if i == 0 {
			text += " The sentences above are about this limit."
		}
		texts = append(texts, text)
	}
	if len(texts) == 1 && unnamed == 1 {
		return nil
	}
	return texts
}

// besideTexts describes the limits that callers have sent, and that apply beside the agent's policy.
func besideTexts(a *wire.Agent) (texts []string) {
	for i := range a.Buckets {
		if b := &a.Buckets[i]; b.Beside && a.Policy.StatedInlineMode() != ratelimit.InlinePolicy {
			texts = append(texts, fmt.Sprintf("Calls that send the limit %s must also fit that limit, which has %d left.",
				inlineLabel(b.Name, &b.Policy), b.Level))
		}
	}
	return texts
}

// inlineLabel names a limit that a caller has sent, as in: "export" (5 tokens in any 1 h).
func inlineLabel(name string, p *ratelimit.Policy) string {
	if name == "" {
		return "without a name (" + capacityText(p) + ")"
	}
	return fmt.Sprintf("%q (%s)", name, capacityText(p))
}

// sharesWithUsedLimit reports whether calls under another inline limit have counted in the deciding one.
func sharesWithUsedLimit(a *wire.Agent) bool {
	if a.PolicySource != ratelimit.SourceInline {
		return false
	}
	limitOf := func(b *wire.Bucket) *ratelimit.Limit {
		limit := b.Policy.Limit()
		limit.Name = b.Name
		return &limit
	}
	deciding := limitOf(&a.Buckets[0])
	for i := 1; i < len(a.Buckets); i++ {
		other := &a.Buckets[i]
		isUsed := other.Source == ratelimit.SourceInline && other.Consumed > other.Refunded
		if isUsed && deciding.CountsWith(limitOf(other)) {
			return true
		}
	}
	return false
}

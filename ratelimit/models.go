package ratelimit

import (
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/llm/modelname"
)

// MaxModels is the number of patterns of models that a limit may have.
const MaxModels = 16

func validateModels(patterns []string) error {
	if len(patterns) > MaxModels {
		return fieldError("models", "has more than %d patterns", MaxModels)
	}
	for _, p := range patterns {
		if p == "" || len(p) > maxMatchLen || !withoutControls(p) || strings.TrimSpace(p) != p {
			return fieldError("models", "must be names or patterns such as gpt-5*, of 1 to %d bytes", maxMatchLen)
		}
	}
	return nil
}

// AppliesTo reports whether the rule counts a call. A limit for certain models counts calls that name or can reach one of them, or
// that have the price of one.
func (r *Rule) AppliesTo(q *Request) bool {
	if len(r.Models) == 0 {
		return true
	}
	matches := func(model string) bool { return modelname.Matches(r.Models, q.Provider, model) }
	return matches(q.ModelName) || matches(q.PricedAs) || slices.ContainsFunc(strings.Fields(q.Reaches), matches)
}

// CountsModelCalls reports whether the rule limits the requests for certain models.
func (r *Rule) CountsModelCalls() bool { return r.Unit == Requests && len(r.Models) > 0 }

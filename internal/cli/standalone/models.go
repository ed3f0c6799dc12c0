package standalone

import (
	"context"

	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/sidecar"
)

// filteringLimiter keeps the filter of models when Options.Wrap replaces the limiter.
type filteringLimiter struct {
	sidecar.Limiter
	sidecar.ModelFilter
}

// PermittedModels implements sidecar.ModelFilter. Without an answer of a node, the list stays complete: only a hold permits a call.
func (l *limiter) PermittedModels(_, agent, provider string) func(model string) bool {
	if !l.available() {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), l.timeout)
	defer cancel()
	a, err := l.client.Agents.Get(ctx, agent)
	if err != nil || len(a.AllowLists) == 0 {
		return nil
	}
	var plan ratelimit.Plan
	for _, patterns := range a.AllowLists {
		plan.AllowLists = append(plan.AllowLists, ratelimit.AllowList{Patterns: patterns})
	}
	return func(model string) bool {
		return plan.PermitModel(&ratelimit.Request{Agent: agent, ModelName: model, Provider: provider}) == nil
	}
}

package launch

import (
	"context"
	"slices"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
)

// hasBudgetUnderPackageName reports whether an agent must keep the name of its package. Releases up
// to 0.5.0 named an agent behind npx after its package, and stored its budget under that name.
func (k *keeper) hasBudgetUnderPackageName(ctx context.Context, name string) bool {
	state, err := k.node.Client.Agents.Get(ctx, name)
	return err == nil && slices.ContainsFunc(state.Limits, isMoney)
}

func isMoney(l client.LimitState) bool { return l.Unit == ratelimit.Money }

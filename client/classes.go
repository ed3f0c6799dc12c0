package client

import (
	"context"

	"github.com/openclaw/clawd/api/wire"
)

// TokenClasses is wire.TokenClasses.
type TokenClasses = wire.TokenClasses

// RefundClasses is Refund for tokens that were consumed with their classes.
func (a *Agents) RefundClasses(ctx context.Context, agent string, c TokenClasses) (Refund, error) {
	return a.refund(ctx, agent, wire.RefundRequest{Tokens: c.InputTokens + c.OutputTokens, Amounts: c})
}

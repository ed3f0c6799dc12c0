package client

import (
	"context"
	"net/http"

	"github.com/openclaw/clawd/api/wire"
)

// The types of package wire, under the names that callers use.
type (
	Correction = wire.Correction
	// Quantities are the tokens and requests of a usage event.
	Quantities = wire.Quantities
)

// Void makes a usage event count nothing, on all nodes: statements and budgets follow. An event can be corrected once, within 48
// hours after it was first reported. A repeated call changes nothing.
func (u *Usage) Void(ctx context.Context, eventID, reason string) (Correction, error) {
	return u.correct(ctx, wire.UsageCorrectionRequest{EventID: eventID, Reason: reason, Void: true})
}

// Amend replaces the quantities of a usage event, like Void.
func (u *Usage) Amend(ctx context.Context, eventID string, q Quantities, reason string) (Correction, error) {
	return u.correct(ctx, wire.UsageCorrectionRequest{EventID: eventID, Reason: reason, Usage: &q})
}

func (u *Usage) correct(ctx context.Context, in wire.UsageCorrectionRequest) (Correction, error) {
	var out Correction
	return out, u.t.json(ctx, call{method: http.MethodPost, path: "/v1/usage/corrections", idempotent: true}, in, &out)
}

// Correct replaces a price from its beginning: it rates all usage under this version again. p is the complete correct price.
// p.EffectiveFrom selects the version; without it, the one in effect is corrected.
func (p *Prices) Correct(ctx context.Context, price Price, reason string) (Price, error) {
	var out Price
	in := wire.PriceCorrectionRequest{Reason: reason, Price: price}
	return out, p.t.json(ctx, call{method: http.MethodPost, path: pricePath(price.Model) + "/corrections", hasEffects: true}, in, &out)
}

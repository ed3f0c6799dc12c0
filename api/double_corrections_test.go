package api_test

import (
	"context"
	"fmt"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/rating"
)

// CorrectUsage knows one event, of 10 tokens.
func (d *double) CorrectUsage(_ context.Context, _ string, c api.UsageCorrection) (wire.Correction, error) {
	leave, err := d.enter(true)
	defer leave()
	if err == nil && c.EventID != "call-1" {
		err = fmt.Errorf("event %q: %w", c.EventID, api.ErrNotFound)
	}
	out := wire.Correction{
		Kind: wire.CorrectionAmend, At: noon, Reason: c.Reason, Model: "m", EventID: c.EventID, Agent: "bot", OccurredAt: noon,
		OriginalUsage: &rating.Usage{InputTokens: 10, Requests: 1}, Usage: &c.Usage,
	}
	if c.Usage == (rating.Usage{}) {
		out.Kind = wire.CorrectionVoid
	}
	return out, err
}

// CorrectPrice knows the price of one model.
func (d *double) CorrectPrice(_ context.Context, _ string, p wire.Price, reason, by string) (wire.Price, error) {
	leave, err := d.enter(true)
	defer leave()
	if err == nil && p.Model != "gpt-4o" {
		err = fmt.Errorf("price of %q: %w", p.Model, api.ErrNotFound)
	}
	p.EffectiveFrom, p.Currency = noon, "USD"
	p.Corrections = []rating.PriceCorrection{{At: noon, Reason: reason, By: by, Former: rating.Price{Currency: "USD", InputPerMillion: 2500 * rating.Unit}}}
	return p, err
}

// MessageBatch knows no batch.
func (d *double) MessageBatch(context.Context, string, string) (wire.MessageBatch, error) {
	return wire.MessageBatch{}, api.ErrNotFound
}

// PutMessageBatch accepts every batch.
func (d *double) PutMessageBatch(_ context.Context, _, _ string, b *wire.MessageBatch) (wire.MessageBatch, error) {
	return *b, nil
}

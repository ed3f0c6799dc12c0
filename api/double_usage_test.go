package api_test

import (
	"context"
	"fmt"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

func (d *double) ListPrices(_ context.Context, p api.Page) (list []wire.Price, more bool, err error) {
	leave, err := d.enter(false)
	defer leave()
	names, more := pageOf(keysOf(d.prices), p)
	for _, n := range names {
		list = append(list, d.prices[n])
	}
	return list, more, err
}

func (d *double) PriceAt(_ context.Context, _, model string, at time.Time) (wire.Price, error) {
	leave, err := d.enter(false)
	defer leave()
	p, ok := d.prices[model]
	if err == nil && (!ok || !at.IsZero() && at.UnixMilli() < int64(p.EffectiveFrom)) {
		err = fmt.Errorf("price of %q: %w", model, api.ErrNotFound)
	}
	return p, err
}

func (*double) CompletePrices(string, *wire.Change) {}

func (d *double) PutPrice(_ context.Context, _ string, p wire.Price) (wire.Price, bool, error) {
	leave, err := d.enter(true)
	defer leave()
	_, there := d.prices[p.Model]
	if err == nil && p.Currency != "USD" {
		err = fmt.Errorf("%w: the tenant's prices are in USD", api.ErrUnprocessable)
	}
	if err == nil {
		d.prices[p.Model] = p
	}
	return p, !there, err
}

func (d *double) DeletePrice(_ context.Context, _, model string) error {
	leave, err := d.enter(true)
	defer leave()
	if _, there := d.prices[model]; !there && err == nil {
		err = fmt.Errorf("price of %q: %w", model, api.ErrNotFound)
	}
	delete(d.prices, model)
	return err
}

// Standing is that of a full bucket.
func (d *double) Standing(_ context.Context, _ *ratelimit.Request) (api.Decision, error) {
	leave, err := d.enter(false)
	defer leave()
	return api.Decision{Allowed: true, Policy: "default", Capacity: 1000 * 1_000_000, Remaining: 1000 * 1_000_000}, err
}

// RecordUsage knows the ids it has seen, and refuses those that begin with "old".
func (d *double) RecordUsage(_ context.Context, _ string, events []wire.UsageEvent, out []api.UsageOutcome) error {
	leave, err := d.enter(true)
	defer leave()
	if err != nil {
		return err
	}
	for i := range events {
		e := &events[i]
		if e.EventID == "old" {
			out[i].Err = fmt.Errorf("%w: the event is too old", api.ErrUnprocessable)
			continue
		}
		out[i].Result = wire.UsageResult{EventID: e.EventID, Items: []wire.Item{}, Duplicate: d.events[e.EventID]}
		if p, ok := d.prices[e.Model]; ok {
			charge, err := p.Rate(e.Usage, rating.Usage{})
			if err != nil {
				return err
			}
			out[i].Result.Total, out[i].Result.Currency, out[i].Result.Items = &charge.Total, charge.Currency, charge.Items
		}
		d.events[e.EventID] = true
	}
	return nil
}

func (d *double) Statement(_ context.Context, q api.StatementQuery) (wire.Statement, error) {
	leave, err := d.enter(false)
	defer leave()
	amount := rating.Unit
	return wire.Statement{
		Agent: q.Agent, From: q.From.Format(time.DateOnly), To: q.To.Format(time.DateOnly), Currency: "USD", Total: amount,
		Items: []wire.StatementItem{{Model: "m" + q.GroupBy, Usage: rating.Usage{InputTokens: 5, Requests: 1}, Amount: &amount}},
	}, err
}

func (d *double) TenantStatement(_ context.Context, q api.StatementQuery) (wire.TenantStatement, error) {
	leave, err := d.enter(false)
	defer leave()
	amount := rating.Unit
	s := wire.TenantStatement{
		Tenant: q.Tenant, From: q.From.Format(time.DateOnly), To: q.To.Format(time.DateOnly), Currency: "USD", Total: amount,
	}
	if q.GroupBy == api.GroupByAgent {
		s.Items, s.Next = []wire.StatementItem{
			{Agent: "a" + q.After, Usage: rating.Usage{InputTokens: uint64(q.Limit)}, Amount: &amount},
		}, "a"+q.After
		return s, err
	}
	for _, m := range []string{"y", "x", "z"} {
		s.Items = append(s.Items, wire.StatementItem{Model: m, Usage: rating.Usage{Requests: 1}})
	}
	return s, err
}

func (d *double) UsageSummary(_ context.Context, q api.StatementQuery) (wire.UsageSummary, error) {
	leave, err := d.enter(false)
	defer leave()
	one := wire.Ranking{Count: 1, Items: []wire.RankedItem{{Name: "a", Amount: new(wire.Money(5)), Daily: []wire.Money{5}}}}
	return wire.UsageSummary{
		Tenant: q.Tenant, From: "2026-01-01", To: "2026-01-01", Total: 5, Daily: []wire.Money{5},
		Parents: one, Agents: one, Models: one, Unpriced: wire.Ranking{Items: []wire.RankedItem{}},
	}, err
}

func (d *double) UsageConflicts(_ context.Context, p api.Page) ([]wire.UsageConflict, string, error) {
	leave, err := d.enter(false)
	defer leave()
	claims := []wire.UsageClaim{
		{Node: "n1", AcceptedAt: 1, Billed: true, Agent: "a", Model: "m", OccurredAt: 1},
		{Node: "n2", AcceptedAt: 2, Agent: "a", Model: "x", OccurredAt: 1},
	}
	return []wire.UsageConflict{{Event: "e" + p.After, Claims: claims}}, "", err
}

package service

import (
	"context"
	"slices"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// RecordUsage implements api.Billing.
func (s *Service) RecordUsage(ctx context.Context, tenant string, events []rating.Event, out []api.UsageOutcome) error {
	if err := s.publishPricesOf(tenant, events); err != nil {
		return err
	}
	if s.replica.Rights.RowsStandStill(s.Now()) {
		s.awaitStillRows(ctx, tenant, consumersOf(events)...)
	}
	var last commit.Wait
	for i := range events {
		res, wait, err := s.replica.Billing.RecordUsage(s.Now(), tenant, &events[i])
		out[i] = api.UsageOutcome{Err: translate.Error(err)}
		if err == nil {
			out[i].Result = usageResult(events[i].EventID, &res)
		}
		last = last.Join(wait)
	}
	s.RequestFlush(last.Flush)
	return s.Wait(ctx, last)
}

// consumersOf returns the agents whose events count in their limits.
func consumersOf(events []rating.Event) (agents []string) {
	for i := range events {
		if events[i].Consume {
			agents = append(agents, events[i].Agent)
		}
	}
	return agents
}

// takesMoney reports whether an event counts in a limit of money.
func (s *Service) takesMoney(tenant string, e *rating.Event) bool {
	if !e.Consume {
		return false
	}
	// If the limits cannot be read, recording the event reports why.
	d, _ := s.replica.Buckets.Standing(s.Now(), &ratelimit.Request{Tenant: tenant, Agent: e.Agent, Session: e.Session})
	return d.Unit == ratelimit.Money ||
		slices.ContainsFunc(d.Limits, func(l ratelimit.LimitState) bool { return l.Rule.Unit == ratelimit.Money })
}

// Standing implements api.Billing.
func (s *Service) Standing(_ context.Context, q *ratelimit.Request) (api.Decision, error) {
	if stop := s.replica.Buckets.Stops.Of(q.Tenant, q.Agent); stop != nil {
		return stop.Deny(q), nil
	}
	d, err := s.replica.Buckets.Standing(s.Now(), q)
	if err != nil {
		return d, translate.Error(err)
	}
	s.warn(q, &d, false)
	return d, nil
}

func usageResult(id string, o *billing.Outcome) wire.UsageResult {
	res := wire.UsageResult{EventID: id, Items: []wire.Item{}, Duplicate: o.Duplicate, DedupeUntil: wire.Time(o.DedupeUntil)}
	if o.Priced {
		total := o.Charge.Total // a pointer into o would allocate all of o
		res.Total = &total
		res.Currency = o.Charge.Currency
		res.Items = o.Charge.Items
		res.Provisional = o.Charge.Provisional
		res.Reported = o.Reported
		if !o.Reported {
			res.PriceVersion = &wire.PriceVersion{Model: o.Price.Model, EffectiveFrom: o.Price.EffectiveFrom}
		}
	}
	return res
}

// UsageConflicts implements api.Billing.
func (s *Service) UsageConflicts(_ context.Context, page api.Page) ([]wire.UsageConflict, string, error) {
	list, next, err := s.replica.Billing.UsageConflicts(s.Now(), page.Tenant, page.After, page.Limit)
	if err != nil {
		return nil, "", translate.Error(err)
	}
	out := make([]wire.UsageConflict, len(list))
	for i, c := range list {
		out[i] = wire.UsageConflict{Event: c.PlainHash(), Claims: make([]wire.UsageClaim, len(c.Claims))}
		for j, a := range c.Claims {
			out[i].Claims[j] = wire.UsageClaim{
				Node: a.Node.String(), AcceptedAt: wire.Time(a.At.WallMS()), Billed: a.Applied,
				Agent: a.Event.Agent, Model: a.Event.Model, Usage: a.Event.Usage, OccurredAt: a.Event.OccurredAt,
			}
		}
	}
	return out, next, nil
}

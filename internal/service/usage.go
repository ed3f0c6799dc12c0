package service

import (
	"context"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/rating"
)

// RecordUsage implements api.Billing.
func (s *Service) RecordUsage(ctx context.Context, tenant string, events []rating.Event, out []api.UsageOutcome) error {
	if err := s.pricer.PublishPricesOf(tenant, events); err != nil {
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
			out[i].Result = translate.UsageResult(events[i].EventID, &res)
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

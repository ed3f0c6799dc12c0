package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/node/billing"
	"github.com/openclaw/clawd/rating"
)

// Statement implements api.Billing.
func (s *Service) Statement(_ context.Context, q api.StatementQuery) (wire.Statement, error) {
	b, err := s.newBill(q)
	if err != nil {
		return wire.Statement{}, err
	}
	if err := s.addAgent(b, q.Agent); err != nil {
		return wire.Statement{}, apiError(err)
	}
	b.whole.Corrections, err = s.corrections(q, b.days, b.corrected.list)
	return b.whole, apiError(err)
}

// TenantStatement implements api.Billing. Tiers apply to each agent separately, so a sum over agents has to read the usage
// of all of them. A node computes one such statement at a time.
func (s *Service) TenantStatement(ctx context.Context, q api.StatementQuery) (wire.TenantStatement, error) {
	b, err := s.newBill(q)
	if err != nil {
		return wire.TenantStatement{}, err
	}
	select {
	case s.billing <- struct{}{}:
		defer func() { <-s.billing }()
	case <-ctx.Done():
		return wire.TenantStatement{}, ctx.Err()
	}
	next, err := s.eachBilled(ctx, q, func(agent string) error { return s.addAgent(b, agent) })
	if err != nil {
		return wire.TenantStatement{}, apiError(err)
	}
	corrected, err := s.corrections(q, b.days, b.corrected.list)
	w := &b.whole
	return wire.TenantStatement{
		Tenant: q.Tenant, From: w.From, To: w.To, Zone: w.Zone, Currency: w.Currency, Total: w.Total, Items: w.Items,
		Unpriced: w.Unpriced, Approximate: w.Approximate, Next: next, Corrections: corrected,
	}, apiError(err)
}

// billPage is the number of agents read at a time.
const billPage = 1000

// eachBilled calls fn for each agent of a tenant with usage: for those of one page, and then returns where the next page
// begins, or for all of them.
func (s *Service) eachBilled(ctx context.Context, q api.StatementQuery, fn func(agent string) error) (next string, err error) {
	after, limit := q.After, q.Limit
	if limit == 0 {
		limit = billPage
	}
	for {
		agents, err := s.replica.Billing.UsageAgents(q.Tenant, after, limit)
		if err != nil {
			return "", err
		}
		for _, agent := range agents {
			if err := errors.Join(fn(agent), ctx.Err()); err != nil {
				return "", err
			}
		}
		if len(agents) < limit {
			return "", nil
		}
		if after = agents[limit-1]; q.Limit > 0 {
			return after, nil
		}
	}
}

// bill sums the priced usage of agents.
type bill struct {
	query api.StatementQuery
	days  billing.StatementRange
	whole wire.Statement
	at    map[wire.StatementItem]int

	corrected priceCorrections
}

func (s *Service) newBill(q api.StatementQuery) (*bill, error) {
	if err := s.loaded(); err != nil {
		return nil, err
	}
	days := statementDays(q, s.Now().Wall)
	if days.To < days.From {
		return nil, api.Invalid("from", "must not be after to")
	}
	b := &bill{query: q, days: days, at: make(map[wire.StatementItem]int), whole: wire.Statement{
		Agent: q.Agent, From: dayText(days.From), To: dayText(days.To), Currency: s.replica.Billing.Currency(q.Tenant),
		Items: []wire.StatementItem{},
	}}
	if q.Zone != nil {
		b.whole.Zone = q.Zone.String()
	}
	return b, nil
}

// maxLabels bounds the items of a statement by session or tag, whose number callers choose.
const maxLabels = 100_000

// addAgent adds the lines of an agent to a bill.
func (s *Service) addAgent(b *bill, agent string) error {
	q, parent := &b.query, ""
	if q.GroupBy == api.GroupByParent {
		if policies, _ := s.replica.Config.PoliciesOf(q.Tenant, agent, 1); len(policies) > 0 {
			parent = policies[0].Parent
		}
	}
	return s.replica.Billing.EachLine(s.Now(), q.Tenant, agent, b.days, func(r *rating.Rated) error {
		b.whole.Approximate = b.whole.Approximate || r.Approximate // also next to the range: some of it may belong there
		if r.Day < b.days.From || r.Day > b.days.To {
			return nil
		}
		b.corrected.add(r)
		group := statementGroup(q.GroupBy, agent, parent, r)
		n, known := b.at[group]
		if !known {
			if n = len(b.whole.Items); n >= maxLabels && (b.days.Sessions || b.days.Tags) {
				return fmt.Errorf("%w: the statement has more than %d items: ask for fewer days or for one agent", api.ErrUnprocessable, maxLabels)
			}
			b.at[group], b.whole.Items = n, append(b.whole.Items, group)
		}
		addToItem(&b.whole, &b.whole.Items[n], r)
		return nil
	})
}

func statementDays(q api.StatementQuery, wall int64) (days billing.StatementRange) {
	days.Breakdown = rating.Breakdown{
		Zone: cmp.Or(q.Zone, time.UTC), Sessions: q.GroupBy == api.GroupBySession, Tags: q.GroupBy == api.GroupByTag,
	}
	if days.To = rating.DayIn(wall, days.Zone); !q.To.IsZero() {
		days.To = rating.DayOf(q.To.UnixMilli())
	}
	if days.From = rating.MonthStart(days.To); !q.From.IsZero() {
		days.From = rating.DayOf(q.From.UnixMilli())
	}
	return days
}

// statementGroup returns the empty item to which a line is added.
func statementGroup(by, agent, parent string, r *rating.Rated) wire.StatementItem {
	switch by {
	case api.GroupByAgent:
		return wire.StatementItem{Agent: agent}
	case api.GroupByParent:
		return wire.StatementItem{Parent: parent}
	case api.GroupBySession, api.GroupByTag:
		return wire.StatementItem{Session: r.Session, Tag: r.Tag}
	case api.GroupByModel:
		return wire.StatementItem{Model: r.Model}
	case api.GroupByDay:
		return wire.StatementItem{Day: dayText(r.Day)}
	default:
		return wire.StatementItem{Day: dayText(r.Day), Model: r.Model}
	}
}

func addToItem(s *wire.Statement, item *wire.StatementItem, r *rating.Rated) {
	unpricedBefore := item.Amount == nil && item.Usage != rating.Usage{}
	r.AddTo(&item.Usage)
	if !r.Priced {
		s.Unpriced, item.Incomplete = true, item.Amount != nil
		return
	}
	if item.Amount == nil {
		item.Amount, item.Incomplete = new(wire.Money), unpricedBefore
	}
	*item.Amount += r.Charge.Total
	s.Total += r.Charge.Total
}

func dayText(day uint32) string {
	return time.UnixMilli(rating.DayStart(day)).UTC().Format(time.DateOnly)
}

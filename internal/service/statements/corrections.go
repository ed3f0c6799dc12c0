package statements

import (
	"cmp"
	"context"
	"slices"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/rating"
)

// CorrectUsage implements api.Billing.
func (s *Statements) CorrectUsage(ctx context.Context, tenant string, ch api.UsageCorrection) (wire.Correction, error) {
	c, repeated, wait, err := s.replica.Billing.CorrectUsage(s.node.Now(), tenant, &billing.UsageChange{
		EventID: ch.EventID, Usage: ch.Usage, Reason: ch.Reason, By: ch.By,
	})
	if err := s.node.Durably(ctx, wait, err); err != nil {
		return wire.Correction{}, err
	}
	out := s.eventCorrection(tenant, c.Correction)
	out.Repeated = repeated
	for _, part := range c.Parts {
		void := s.eventCorrection(tenant, part)
		(&rating.Line{Model: void.Model, Usage: *void.OriginalUsage}).AddTo(out.OriginalUsage)
		if out.Original != nil && void.Original != nil {
			*out.Original += *void.Original
		}
	}
	return out, nil
}

// CorrectPrice implements api.Billing.
func (s *Statements) CorrectPrice(ctx context.Context, tenant string, p wire.Price, reason, by string) (wire.Price, error) {
	stored, wait, err := s.replica.Billing.CorrectPrice(s.node.Now(), tenant, p, rating.PriceCorrection{Reason: reason, By: by})
	if err == nil {
		former := stored.Corrections[len(stored.Corrections)-1].Former
		former.Model = stored.Model
		former.Source = stored.Source
		former.EffectiveFrom = stored.EffectiveFrom
		api.NoteChanges(ctx, translate.PriceCorrection(&former, &stored))
	}
	return stored, s.node.Durably(ctx, wait, err)
}

// eventCorrection describes the correction of an event with its cost at the present price.
func (s *Statements) eventCorrection(tenant string, c *claim.Correction) wire.Correction {
	out := wire.Correction{
		Kind: wire.CorrectionAmend, At: wire.Time(c.At.WallMS()), By: c.By, Reason: c.Reason, EventID: c.EventID,
		Agent: c.Base.Event.Agent, Model: c.Base.Event.Model, OccurredAt: c.Base.Event.OccurredAt,
		OriginalUsage: new(c.Base.Event.Usage), Usage: &c.Usage,
	}
	if rating.CountsCost(c.Base.Price.Pattern) {
		*out.OriginalUsage = rating.Usage{}
	}
	if c.Void() {
		out.Kind = wire.CorrectionVoid
	}
	was, priced := s.costOf(tenant, claim.Line{Price: c.Base.Price, Usage: c.Base.Event.Usage})
	if is, ok := s.costOf(tenant, c.Counted()...); ok && priced {
		out.Original, out.Amount = &was, &is
	}
	return out
}

// costOf returns the cost of lines, if all have a price.
func (s *Statements) costOf(tenant string, lines ...claim.Line) (total wire.Money, ok bool) {
	for i := range lines {
		price, ok := s.replica.Billing.PriceVersion(tenant, lines[i].Price)
		charge, err := price.Rate(lines[i].Usage, rating.Usage{})
		if !ok || err != nil {
			return 0, false
		}
		total += charge.Total
	}
	return total, true
}

// maxStatementCorrections bounds the corrections in one statement. It has the latest ones.
const maxStatementCorrections = 1000

// corrections returns the corrections of what a statement contains, the oldest first.
func (s *Statements) corrections(b *bill) ([]wire.Correction, error) {
	q, days, list, now := &b.query, &b.days, b.corrected.list, s.node.Now()
	err := s.replica.Billing.Corrections(q.Tenant, func(c *claim.Correction) {
		e := &c.Base.Event
		day := rating.DayIn(int64(e.OccurredAt), days.Zone)
		isShown := rating.DayOf(int64(e.OccurredAt)) >= s.replica.Billing.FirstDayOf(now, q.Tenant, e.Agent, q.Afresh)
		if day >= days.From && day <= days.To && isShown && b.selects(e) {
			list = append(list, s.eventCorrection(q.Tenant, c))
		}
	})
	slices.SortStableFunc(list, func(a, b wire.Correction) int {
		return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.EventID, b.EventID))
	})
	return list[max(0, len(list)-maxStatementCorrections):], err
}

// priceCorrections sums what the corrections of prices changed in a statement.
type priceCorrections struct {
	list []wire.Correction
	at   map[correctedVersion]int // the index of the first correction of a version
}

type correctedVersion struct {
	model string
	from  rating.UnixMS
}

func (p *priceCorrections) add(r *rating.Rated) {
	if len(r.Former) == 0 {
		return
	}
	version := correctedVersion{r.Price.Model, r.Price.EffectiveFrom}
	first, known := p.at[version]
	if !known {
		if p.at == nil {
			p.at = make(map[correctedVersion]int)
		}
		first, p.at[version] = len(p.list), len(p.list)
		for _, c := range r.Price.Corrections {
			p.list = append(p.list, wire.Correction{
				Kind: wire.CorrectionPrice, At: c.At, By: c.By, Reason: c.Reason, Model: version.model, EffectiveFrom: version.from,
				Original: new(wire.Money), Amount: new(wire.Money),
			})
		}
	}
	for i, was := range r.Former {
		next := r.Charge.Total
		if i+1 < len(r.Former) {
			next = r.Former[i+1]
		}
		c := &p.list[first+i]
		c.Original.Add(was)
		c.Amount.Add(next)
	}
}

package decide

import (
	"cmp"
	"slices"

	"github.com/openclaw/clawd/internal/catalog"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// tariff returns the prices and the limits of a call's model. limited reports that the call is under a limit of money, for which
// the node publishes an included price. A missing price is no error. Once the price exists, tariff does not allocate.
func (s *Decider) tariff(tenant string, names rating.ModelNames, limited bool) (*rating.Tariff, error) {
	ms := s.node.Now().Wall
	t := s.replica.Billing.Book(tenant).Tariff(catalog.Included, names, ms)
	if len(t.Unpublished()) == 0 {
		return t, nil
	}
	// A free model takes the currency that there is.
	free := names.Provider == rating.FreeProvider && s.replica.Billing.Currency(tenant) != ""
	if !limited && !free && !s.publishesAlways(tenant, t) {
		return t, nil
	}
	if err := s.publish(tenant, t); err != nil {
		return nil, err
	}
	return s.replica.Billing.Book(tenant).Tariff(catalog.Included, names, ms), nil
}

// publishesAlways reports whether included prices are published also without a limit of money. The first price fixes the currency
// of a tenant, so it needs a reason. A model that has a price already has an outdated one, or that of a similar name.
func (s *Decider) publishesAlways(tenant string, t *rating.Tariff) bool {
	return t.Priced() || s.replica.Billing.IncludesPrices(tenant)
}

func (s *Decider) publish(tenant string, t *rating.Tariff) error {
	for _, p := range t.Unpublished() {
		if err := s.replica.Billing.PublishPrice(s.node.Now(), tenant, p); err != nil {
			return translate.Error(err)
		}
	}
	return nil
}

// PublishPricesOf publishes the included prices that events need. It reads the book once, because each change makes the next read
// compile it again. Without a provider, an event keeps the name of its model.
func (s *Decider) PublishPricesOf(tenant string, events []rating.Event) error {
	book, now := s.replica.Billing.Book(tenant), s.node.Now().Wall
	var published []string
	for i := range events {
		e := &events[i]
		if book.AcceptsCost(e) {
			continue
		}
		t := book.Tariff(catalog.Included, rating.ModelNames{Requested: e.Model}, cmp.Or(int64(e.OccurredAt), now))
		if len(t.Unpublished()) == 0 || slices.Contains(published, e.Model) || !s.publishesAlways(tenant, t) && !s.takesMoney(tenant, e) {
			continue
		}
		if err := s.publish(tenant, t); err != nil {
			return err
		}
		published = append(published, e.Model)
	}
	return nil
}

// takesMoney reports whether an event counts in a limit of money.
func (s *Decider) takesMoney(tenant string, e *rating.Event) bool {
	if !e.Consume {
		return false
	}
	// If the limits cannot be read, recording the event reports why.
	d, _ := s.replica.Buckets.Standing(s.node.Now(), &ratelimit.Request{Tenant: tenant, Agent: e.Agent, Session: e.Session})
	return d.Unit == ratelimit.Money ||
		slices.ContainsFunc(d.Limits, func(l ratelimit.LimitState) bool { return l.Rule.Unit == ratelimit.Money })
}

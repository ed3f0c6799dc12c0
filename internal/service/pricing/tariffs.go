package pricing

import (
	"cmp"
	"slices"
	"strings"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/catalog"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/rating"
)

// tariff returns the prices and the limits of a call's model. limited reports that the call is under a limit of money, for which
// the node publishes an included price. A missing price is no error. Once the price exists, tariff does not allocate.
func (s *Pricer) tariff(tenant string, names rating.ModelNames, limited bool) (*rating.Tariff, error) {
	ms := s.now().Wall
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

// publishesAlways reports whether included prices are published for any usage of a tenant. The first price fixes its currency, so
// that needs a reason. A published price applies to all agents, so the reason must not depend on the agent of the call. A model
// that has a price already has an outdated one, or that of a similar name.
func (s *Pricer) publishesAlways(tenant string, t *rating.Tariff) bool {
	return t.Priced() || s.replica.Billing.IncludesPrices(tenant) || s.replica.Buckets.Policies().Table(tenant).LimitsMoney()
}

func (s *Pricer) publish(tenant string, t *rating.Tariff) error {
	for _, p := range t.Unpublished() {
		if err := s.replica.Billing.PublishPrice(s.now(), tenant, p); err != nil {
			return translate.Error(err)
		}
	}
	return nil
}

// PublishPricesOf publishes the included prices that events need. It reads the book once, because each change makes the next read
// compile it again. Without a provider, an event keeps the name of its model.
func (s *Pricer) PublishPricesOf(tenant string, events []rating.Event) error {
	book, now := s.replica.Billing.Book(tenant), s.now().Wall
	var published []string
	for i := range events {
		e := &events[i]
		if book.AcceptsCost(e) {
			continue
		}
		t := book.Tariff(catalog.Included, rating.ModelNames{Requested: e.Model}, cmp.Or(int64(e.OccurredAt), now))
		if len(t.Unpublished()) == 0 || slices.Contains(published, e.Model) || !s.publishesAlways(tenant, t) {
			continue
		}
		if err := s.publish(tenant, t); err != nil {
			return err
		}
		published = append(published, e.Model)
	}
	return nil
}

// CompletePrices gives the published and the corrected prices of a change the parts that they inherit.
func (s *Pricer) CompletePrices(tenant string, change *wire.Change) {
	now, book := s.now(), s.replica.Billing.Book(tenant)
	for i, p := range change.Prices {
		change.Prices[i] = catalog.Included.Complete(book, p, now.Wall)
	}
	for i, p := range change.CorrectedPrices {
		if stored, found := s.replica.Billing.VersionToCorrect(now, tenant, &p); found { // else the correction reports that
			change.CorrectedPrices[i] = catalog.Included.Correct(book, &stored, p, now.Wall)
		}
	}
}

// isFreeOnOwnServer reports whether a self-hosted model has no price of its own.
func (s *Pricer) isFreeOnOwnServer(tenant string, names rating.ModelNames) bool {
	t, err := s.tariff(tenant, names, false)
	return err == nil && strings.HasPrefix(t.Model, rating.FreeProvider+"/")
}

// atSameServer returns the names of a further model of a call.
func atSameServer(names rating.ModelNames, model string) rating.ModelNames {
	return rating.ModelNames{Provider: names.Provider, Host: names.Host, Requested: model}
}

// tariffOrSimilar is tariff. With assumes, a model without a price gets that of a similar one.
func (s *Pricer) tariffOrSimilar(tenant string, names rating.ModelNames, limited, assumes bool) (*rating.Tariff, error) {
	t, err := s.tariff(tenant, names, limited)
	if err == nil && assumes && !t.Priced() {
		return s.assumedTariff(tenant, names, t)
	}
	return t, err
}

// similarModel returns the model of a call that resembles a listed one. Its Like is empty if there is none.
func similarModel(names rating.ModelNames) rating.Estimate {
	provider := names.Server()
	for _, model := range [...]string{names.Answered, names.Requested} {
		if model == "" {
			continue
		}
		like := catalog.IncludedFacts.Of(provider, model).Like
		if like == "" {
			like = catalog.Included.Similar(provider, model)
		}
		if like != "" {
			return rating.Estimate{Model: model, Like: like}
		}
	}
	return rating.Estimate{}
}

// assumedTariff returns the tariff of a similar model, or else unpriced, whose errors name the model of the call.
func (s *Pricer) assumedTariff(tenant string, names rating.ModelNames, unpriced *rating.Tariff) (*rating.Tariff, error) {
	similar := similarModel(names)
	if similar.Like == "" || unpriced.HasVariants() {
		return unpriced, nil
	}
	t, err := s.tariff(tenant, rating.ModelNames{Requested: similar.String()}, true)
	if err == nil && !t.Priced() { // the tenant has another currency
		return unpriced, nil
	}
	return t, err
}

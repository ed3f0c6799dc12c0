package service

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/catalog"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/rating"
)

// tariff returns the prices and the limits of a call's model. limited reports that the call is under a limit of money, for which
// the node publishes an included price. A missing price is no error. Once the price exists, tariff does not allocate.
func (s *Service) tariff(tenant string, names rating.ModelNames, limited bool) (*rating.Tariff, error) {
	ms := s.Now().Wall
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
func (s *Service) publishesAlways(tenant string, t *rating.Tariff) bool {
	return t.Priced() || s.replica.Billing.IncludesPrices(tenant)
}

func (s *Service) publish(tenant string, t *rating.Tariff) error {
	for _, p := range t.Unpublished() {
		if err := s.replica.Billing.PublishPrice(s.Now(), tenant, p); err != nil {
			return translate.Error(err)
		}
	}
	return nil
}

// publishPricesOf publishes the included prices that events need. It reads the book once, because each change makes the next read
// compile it again. Without a provider, an event keeps the name of its model.
func (s *Service) publishPricesOf(tenant string, events []rating.Event) error {
	book, now := s.replica.Billing.Book(tenant), s.Now().Wall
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

// ListPrices implements api.Billing.
func (s *Service) ListPrices(_ context.Context, page api.Page) ([]wire.Price, bool, error) {
	list := s.replica.Billing.Prices(page.Tenant, page.Prefix, page.After, page.Limit)
	if len(list) == 0 {
		return nil, false, nil
	}
	next := s.replica.Billing.Prices(page.Tenant, page.Prefix, list[len(list)-1].Model, 1)
	return list, len(next) > 0, nil
}

// PriceAt implements api.Billing.
func (s *Service) PriceAt(_ context.Context, tenant, model string, at time.Time) (wire.Price, error) {
	ms := s.Now().Wall
	if !at.IsZero() {
		ms = at.UnixMilli()
	}
	price, ok := s.replica.Billing.PriceAt(tenant, model, ms)
	if !ok {
		return wire.Price{}, fmt.Errorf("price of %q: %w", model, api.ErrNotFound)
	}
	return price, nil
}

// PutPrice implements api.Billing.
func (s *Service) PutPrice(ctx context.Context, tenant string, price wire.Price) (wire.Price, bool, error) {
	now := s.Now()
	replaced := s.replica.Billing.ReplacedBy(now, tenant, &price)
	stored, created, wait, err := s.replica.Billing.PutPrice(now, tenant, price)
	isRepeated := !created && replaced != nil && replaced.SameAmounts(&stored)
	if err == nil && isRepeated {
		api.NoteChanges(ctx)
	} else if err == nil {
		api.NoteChanges(ctx, translate.PriceChange(replaced, &stored))
	}
	return stored, created, s.Durably(ctx, wait, err)
}

// DeletePrice implements api.Billing.
func (s *Service) DeletePrice(ctx context.Context, tenant, model string) error {
	now := s.Now()
	versions := s.replica.Billing.Versions(tenant, model)
	wait, err := s.replica.Billing.DeletePrice(now, tenant, model)
	for i := range versions {
		if err == nil && int64(versions[i].EffectiveFrom) > now.Wall {
			api.NoteChanges(ctx, translate.PriceChange(&versions[i], nil))
		}
	}
	return s.Durably(ctx, wait, err)
}

package service

import (
	"context"
	"fmt"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/rating/catalog"
)

// tariff returns the prices and the limits of a call's model. limited reports that the call is under a limit of money, for which
// the node publishes an included price. A missing price is no error. Once the price exists, tariff does not allocate.
func (s *Service) tariff(tenant string, names rating.ModelNames, limited bool) (*rating.Tariff, error) {
	return s.tariffAt(tenant, names, s.Now().Wall, func() bool { return limited })
}

// tariffAt is tariff at an instant in unix ms. It calls limited only if the answer matters.
func (s *Service) tariffAt(tenant string, names rating.ModelNames, ms int64, limited func() bool) (*rating.Tariff, error) {
	t := s.replica.Billing.Book(tenant).Tariff(catalog.Included, names, ms)
	missing := t.Unpublished()
	if len(missing) == 0 {
		return t, nil
	}
	// The first price fixes the currency of a tenant, so it needs a reason. A model that has a price already has an outdated one,
	// or that of a similar name. A free model takes the currency that there is.
	free := names.Provider == rating.FreeProvider && s.replica.Billing.Currency(tenant) != ""
	if !t.Priced() && !free && !s.replica.Billing.IncludesPrices(tenant) && !limited() {
		return t, nil
	}
	for _, p := range missing {
		if err := s.replica.Billing.PublishPrice(s.Now(), tenant, p); err != nil {
			return nil, apiError(err)
		}
	}
	return s.replica.Billing.Book(tenant).Tariff(catalog.Included, names, ms), nil
}

// ListPrices implements api.Billing.
func (s *Service) ListPrices(_ context.Context, page api.Page) ([]wire.Price, bool, error) {
	if err := s.loaded(); err != nil {
		return nil, false, err
	}
	list := s.replica.Billing.Prices(page.Tenant, page.Prefix, page.After, page.Limit)
	if len(list) == 0 {
		return nil, false, nil
	}
	next := s.replica.Billing.Prices(page.Tenant, page.Prefix, list[len(list)-1].Model, 1)
	return list, len(next) > 0, nil
}

// PriceAt implements api.Billing.
func (s *Service) PriceAt(_ context.Context, tenant, model string, at time.Time) (wire.Price, error) {
	if err := s.loaded(); err != nil {
		return wire.Price{}, err
	}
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
	if err := s.loaded(); err != nil {
		return wire.Price{}, false, err
	}
	stored, created, wait, err := s.replica.Billing.PutPrice(s.Now(), tenant, price)
	return stored, created, s.Durably(ctx, wait, err)
}

// DeletePrice implements api.Billing.
func (s *Service) DeletePrice(ctx context.Context, tenant, model string) error {
	if err := s.loaded(); err != nil {
		return err
	}
	wait, err := s.replica.Billing.DeletePrice(s.Now(), tenant, model)
	return s.Durably(ctx, wait, err)
}

package service

import (
	"context"
	"fmt"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/service/translate"
)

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

// CompletePrices implements api.Billing.
func (s *Service) CompletePrices(tenant string, change *wire.Change) {
	s.pricer.CompletePrices(tenant, change)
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

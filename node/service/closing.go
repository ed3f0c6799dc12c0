package service

import (
	"context"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/node/replica"
)

// UsageClosing implements api.Billing.
func (s *Service) UsageClosing(_ context.Context, tenant string) (wire.UsageClosing, error) {
	if err := s.loaded(); err != nil {
		return wire.UsageClosing{}, err
	}
	return wire.UsageClosing(s.replica.Closing(tenant)), nil
}

// SetUsageClosing implements api.Billing.
func (s *Service) SetUsageClosing(ctx context.Context, tenant string, c wire.UsageClosing) error {
	if err := s.loaded(); err != nil {
		return err
	}
	wait, err := s.replica.SetClosing(s.Now(), tenant, replica.Closing(c))
	return s.Durably(ctx, wait, err)
}

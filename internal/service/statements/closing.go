package statements

import (
	"context"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/feature/billing"
)

// UsageClosing implements api.Billing.
func (s *Statements) UsageClosing(_ context.Context, tenant string) (wire.UsageClosing, error) {
	return wire.UsageClosing(s.replica.Billing.Closing(tenant)), nil
}

// SetUsageClosing implements api.Billing.
func (s *Statements) SetUsageClosing(ctx context.Context, tenant string, c wire.UsageClosing) error {
	wait, err := s.replica.Billing.SetClosing(s.node.Now(), tenant, billing.Closing(c))
	return s.node.Durably(ctx, wait, err)
}

package statements

import (
	"fmt"
	"slices"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/catalog"
	"github.com/openclaw/clawd/ratelimit"
)

// MayChooseCurrency implements api.Billing. The first reported cost fixes the currency of a tenant without prices. With another
// currency than theirs, the included prices stop applying, and the budgets of other agents would deny all calls of models.
func (s *Statements) MayChooseCurrency(tenant, currency string) error {
	if currency == catalog.Currency || s.replica.Billing.Book(tenant).Currency() != "" {
		return nil
	}
	limitsMoney := func(p ratelimit.Policy) bool {
		return slices.ContainsFunc(p.Limits, func(l ratelimit.LimitSpec) bool { return l.Unit == ratelimit.Money })
	}
	if !slices.ContainsFunc(s.replica.Buckets.Policies().Policies(tenant), limitsMoney) {
		return nil
	}
	return fmt.Errorf("%w: a cost in %s would set the currency of all budgets of the tenant, which a key with a scope may not do: "+
		"first publish any price in %[2]s, or report one such cost with a key without a scope", api.ErrUnprocessable, currency)
}

package billing

import (
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// WatchCharges sets the function that gets the charge of each event that this node bills, on whatever
// way the event arrives. fn runs under the state lock. It gets 0 when a currency becomes known,
// because Prometheus ignores the value with which a series begins.
func (b *Ledger) WatchCharges(_ commit.Tx, fn func(currency string, nano uint64)) {
	b.onCharge = fn
	tenants := *b.prices.Load()
	if len(tenants) == 0 {
		b.noteCharge(ratelimit.DefaultCurrency, 0) // the first call publishes its built-in price
	}
	for tenant := range tenants {
		b.noteCharge(b.Currency(tenant), 0)
	}
}

func (b *Ledger) noteCharge(currency string, amount rating.Nano) {
	if b.onCharge != nil && currency != "" {
		b.onCharge(currency, uint64(max(amount, 0)))
	}
}

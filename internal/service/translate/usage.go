package translate

import (
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/feature/billing"
)

// UsageResult is the response to a usage event that was billed under an ID.
func UsageResult(id string, o *billing.Outcome) wire.UsageResult {
	res := wire.UsageResult{EventID: id, Items: []wire.Item{}, Duplicate: o.Duplicate, DedupeUntil: wire.Time(o.DedupeUntil)}
	if o.Priced {
		total := o.Charge.Total // a pointer into o would allocate all of o
		res.Total = &total
		res.Currency = o.Charge.Currency
		res.Items = o.Charge.Items
		res.Provisional = o.Charge.Provisional
		res.Reported = o.Reported
		if !o.Reported {
			res.PriceVersion = &wire.PriceVersion{Model: o.Price.Model, EffectiveFrom: o.Price.EffectiveFrom}
		}
	}
	return res
}

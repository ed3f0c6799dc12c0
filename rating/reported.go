package rating

import "fmt"

// Usage rows hold quantities only, so a cost that the provider reported is a quantity, too. Such an event is billed under two
// prices that a node publishes: its usage under one that is zero, and its cost as requests under one of 10⁻⁹ each. Nodes that do
// not know this still compute the right amounts.
const (
	reportedUsage = "(reported usage)"
	reportedCost  = "(reported cost)"

	// CostClass is the class of the part that has the reported cost of an event.
	CostClass = "#cost"
)

// Cost is what a provider reported as the cost of a call. The zero value is none.
type Cost struct {
	Amount   Nano   `json:"amount"`
	Currency string `json:"currency"`
	// UnlessPriced ignores the cost if the operator has a price for the model, or the tenant has another currency.
	UnlessPriced bool `json:"unless_priced,omitempty"`
}

// Validate reports the first invalid field, as a *FieldError.
func (c Cost) Validate() error {
	switch {
	case c == Cost{}:
	case !validCurrency(c.Currency):
		return fieldError("cost.currency", "must be three capital letters, such as USD")
	case !validPrice(c.Amount):
		return fieldError("cost.amount", fmt.Sprintf("must be between 0 and %v", MaxPrice))
	}
	return nil
}

// Prices returns the prices under which an event with a valid cost is billed: that of its usage, and that of the cost. Each
// currency has versions of its own, whose time encodes it.
func (c Cost) Prices() [2]Price {
	from := UnixMS(c.Currency[0])<<16 | UnixMS(c.Currency[1])<<8 | UnixMS(c.Currency[2])
	return [2]Price{
		{Model: reportedUsage, Currency: c.Currency, EffectiveFrom: from},
		{Model: reportedCost, Currency: c.Currency, EffectiveFrom: from, PerRequest: 1},
	}
}

// IsReported reports whether a pattern is that of a price for events with a reported cost. Such a price applies to no model.
func IsReported(pattern string) bool { return pattern == reportedUsage || pattern == reportedCost }

// CountsCost reports whether the requests under a pattern are an amount of money, and not calls.
func CountsCost(pattern string) bool { return pattern == reportedCost }

// AcceptsCost reports whether the cost of an event replaces its price.
func (b *Book) AcceptsCost(e *Event) bool {
	if e.Cost == (Cost{}) || b.currency != "" && b.currency != e.Cost.Currency {
		return false
	}
	_, priced := b.own.Of(e.Model, int64(e.OccurredAt))
	return !priced || !e.Cost.UnlessPriced
}

// reportedVersion is Version for IsReported. A cost in another currency than that of the tenant's prices cannot be added to
// them, so its usage has no price.
func (b *Book) reportedVersion(pattern string, from int64) (Price, bool) {
	for i := range b.reported {
		if p := &b.reported[i]; p.Model == pattern && int64(p.EffectiveFrom) == from && p.Currency == b.currency {
			return *p, true
		}
	}
	return Price{}, false
}

// splitReported is Split for an event with a cost. Its units keep their parts, so that statements count them.
func splitReported(e *Event) []Part {
	prices, whole := e.Cost.Prices(), *e
	whole.Cost = Cost{}
	parts := (&Tariff{}).split(&whole)
	for i := range parts {
		parts[i].Price = &prices[0]
	}
	if e.Cost.Amount == 0 {
		return parts
	}
	whole.EventID, whole.Usage = e.EventID+CostClass, Usage{Requests: uint64(e.Cost.Amount)}
	return append(parts, Part{Event: whole, Class: CostClass, Price: &prices[1]})
}

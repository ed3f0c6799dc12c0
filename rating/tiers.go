package rating

import "fmt"

// Tier is the price up to a quantity.
type Tier struct {
	// UpTo is the last quantity at this price; 0 = no upper bound.
	UpTo  uint64 `json:"up_to,omitempty"`
	Price Nano   `json:"price"`
}

// Tiers are graduated prices: each token is billed at the price of the tier that it falls into, so that additional usage
// never lowers the total. The position in the tiers is the agent's usage of the calendar month (UTC). Prices are for a
// million tokens, or for one request.
type Tiers struct {
	Input       []Tier `json:"input,omitempty"`
	CachedInput []Tier `json:"cached_input,omitempty"`
	Output      []Tier `json:"output,omitempty"`
	Reasoning   []Tier `json:"reasoning,omitempty"`
	Requests    []Tier `json:"requests,omitempty"`
}

const maxTiers = 16

// IsZero reports whether no meter has tiers.
func (t Tiers) IsZero() bool {
	return len(t.Input)+len(t.CachedInput)+len(t.Output)+len(t.Reasoning)+len(t.Requests) == 0
}

func (t *Tiers) of(m Meter) []Tier {
	switch m {
	case Input:
		return t.Input
	case CachedInput:
		return t.CachedInput
	case Output:
		return t.Output
	case Reasoning:
		return t.Reasoning
	default:
		return t.Requests
	}
}

func (t Tiers) validate() error {
	for _, m := range meters {
		if err := validateTiers(fmt.Sprintf("tiers.%s", m), t.of(m)); err != nil {
			return err
		}
	}
	return nil
}

func validateTiers(field string, tiers []Tier) error {
	if len(tiers) > maxTiers {
		return fieldError(field, fmt.Sprintf("must have at most %d tiers", maxTiers))
	}
	var below uint64
	for i, tier := range tiers {
		last := i == len(tiers)-1
		switch {
		case !validPrice(tier.Price):
			return fieldError(fmt.Sprintf("%s[%d].price", field, i), fmt.Sprintf("must be between 0 and %v", MaxPrice))
		case last && tier.UpTo != 0:
			return fieldError(fmt.Sprintf("%s[%d].up_to", field, i), "must be left out: the last tier has no upper bound")
		case !last && tier.UpTo <= below:
			return fieldError(fmt.Sprintf("%s[%d].up_to", field, i), fmt.Sprintf("must be greater than %d", below))
		}
		below = tier.UpTo
	}
	return nil
}

// graduated is the price of a quantity, before the division by the unit of the prices.
func graduated(tiers []Tier, quantity uint64) (p product) {
	var from uint64
	for _, tier := range tiers {
		to := quantity
		if tier.UpTo != 0 {
			to = min(quantity, tier.UpTo)
		}
		p = p.plus(to-from, tier.Price)
		if from = to; from == quantity {
			break
		}
	}
	return p
}

package rating

import (
	"fmt"
	"math/bits"

	"github.com/openclaw/clawd/internal/platform/errkind"
)

// ErrTooMuch reports an amount above MaxAmount.
var ErrTooMuch = errkind.New(errkind.Unprocessable, "the amount of money is too large")

// Item is one line of a charge.
type Item struct {
	Meter    Meter  `json:"meter"`
	Quantity uint64 `json:"quantity"`
	// UnitPrice is the amount of the price that applies: per million, or per request. It is nil if tiers apply, which may have several prices.
	UnitPrice *Nano `json:"unit_price,omitempty"`
	Amount    Nano  `json:"amount"`
}

// Charge is the price of usage. Total is exactly the sum of the items.
type Charge struct {
	Currency string `json:"currency"`
	Items    []Item `json:"items"`
	Total    Nano   `json:"total"`
	// Provisional reports that tiers apply: the charge of a month depends on all usage of the month, and other nodes may
	// have received usage that was not known here.
	Provisional bool `json:"provisional,omitempty"`
}

// Rate prices the usage of one event. before is the known earlier usage of the same agent, model and month; only tiers
// depend on it. Meters without a quantity have no item.
func (p Price) Rate(u, before Usage) (Charge, error) {
	charge := Charge{Currency: p.Currency, Items: make([]Item, 0, len(meters))}
	for _, m := range meters {
		quantity := u.of(m)
		if quantity == 0 {
			continue
		}
		item, err := p.item(m, before.of(m), quantity)
		if err != nil {
			return Charge{}, err
		}
		charge.Items = append(charge.Items, item)
		charge.Total += item.Amount
		charge.Provisional = charge.Provisional || len(p.Tiers.of(m)) > 0
	}
	if charge.Total > MaxAmount {
		return Charge{}, fmt.Errorf("%w: %v", ErrTooMuch, charge.Total)
	}
	return charge, nil
}

// Bill prices all usage of an agent and model in a month. The result depends only on the sums, not on the order in which
// nodes received the events.
func (p Price) Bill(sum Usage) (Charge, error) {
	charge, err := p.Rate(sum, Usage{})
	charge.Provisional = false
	return charge, err
}

func (p *Price) item(m Meter, before, quantity uint64) (Item, error) {
	item := Item{Meter: m, Quantity: quantity}
	price, per := p.flat(m)
	tiers := p.Tiers.of(m)
	var ok bool
	if len(tiers) == 0 {
		item.UnitPrice = &price
		item.Amount, ok = product{}.plus(quantity, price).divided(per)
	} else {
		item.Amount, ok = tierAmount(tiers, before, before+quantity, per)
	}
	if !ok {
		return Item{}, fmt.Errorf("%w: %d of %s", ErrTooMuch, quantity, m)
	}
	return item, nil
}

// tierAmount is the price of the quantities after from, up to to. It is the difference of two rounded amounts, so that the
// charges of a month add up exactly to the price of the month.
func tierAmount(tiers []Tier, from, to, per uint64) (Nano, bool) {
	low, okLow := graduated(tiers, from).divided(per)
	high, okHigh := graduated(tiers, to).divided(per)
	return high - low, okLow && okHigh
}

// perMillion is the denominator of the prices of tokens.
const perMillion = 1_000_000

// product is an exact sum of quantities × prices, before rounding. With quantities up to 2^63 and prices up to MaxAmount,
// the sum over all tiers fits into its 128 bits.
type product struct{ hi, lo uint64 }

func (p product) plus(quantity uint64, price Nano) product {
	hi, lo := bits.Mul64(quantity, uint64(price))
	var carry uint64
	p.lo, carry = bits.Add64(p.lo, lo, 0)
	p.hi, _ = bits.Add64(p.hi, hi, carry)
	return p
}

// divided returns p / den, rounded half to even. It returns false if the result exceeds MaxAmount.
func (p product) divided(den uint64) (Nano, bool) {
	if p.hi >= den {
		return 0, false
	}
	q, rest := bits.Div64(p.hi, p.lo, den)
	if half := den - rest; rest > half || rest == half && q%2 == 1 {
		q++
	}
	if q > uint64(MaxAmount) {
		return 0, false
	}
	return Nano(q), true
}

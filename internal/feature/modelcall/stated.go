package modelcall

import (
	"math"
	"strconv"

	"github.com/openclaw/clawd/internal/catalog"
	"github.com/openclaw/clawd/internal/format/jsonlex"
	"github.com/openclaw/clawd/rating"
)

// StatedCost is what a provider reports as the cost of a call, in US dollars.
type StatedCost struct {
	Stated            bool
	OwnKey            bool // the model's provider bills the user directly, and the router only its fee
	Charged, Upstream rating.Nano
}

// readMember reads a member of a usage that is about its cost.
func (c *StatedCost) readMember(s *jsonlex.Scanner, name []byte) {
	const ticksPerNano = 10
	switch {
	case s.Peek() == '{':
		s.Object(func(name []byte) {
			switch string(name) {
			case "upstream_inference_cost":
				c.Upstream, _ = Dollars(s.Skip())
			case "total_cost": // of Perplexity
				c.Charged, c.Stated = Dollars(s.Skip())
			}
		})
	case string(name) == "cost":
		c.Charged, c.Stated = Dollars(s.Skip())
	case string(name) == "cost_in_usd_ticks": // of xAI
		ticks, _ := s.Count(uint64(rating.MaxPrice) * ticksPerNano)
		c.Charged = rating.Nano((ticks + ticksPerNano - 1) / ticksPerNano)
		c.Stated = ticks > 0
	case string(name) == "is_byok":
		c.OwnKey = string(s.Skip()) == "true"
	}
}

// Total returns the zero value if the cost is unknown.
func (c *StatedCost) Total() rating.Cost {
	cost := rating.Cost{Amount: c.Charged, Currency: catalog.Currency, UnlessPriced: true}
	if c.OwnKey {
		cost.Amount += c.Upstream
	}
	if !c.Stated || c.OwnKey && c.Upstream == 0 || cost.Validate() != nil {
		return rating.Cost{}
	}
	return cost
}

// Dollars reads a JSON number that a provider has computed as a float, and rounds it to 10⁻⁹.
func Dollars(number []byte) (rating.Nano, bool) {
	n, err := strconv.ParseFloat(string(number), 64)
	valid := err == nil && n >= 0 && n <= float64(rating.MaxPrice/rating.Unit)
	if !valid {
		return 0, false
	}
	return rating.Nano(math.Round(n * float64(rating.Unit))), true
}

package rating

import (
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/openclaw/clawd/internal/format/shell"
)

// ErrNoPrice reports usage whose cost is unknown. The text of the error names the remedy.
var ErrNoPrice = errors.New("no price")

// Tariff is all that is known about one model at an instant: its prices and its limits. It is immutable, and its methods other than
// CostOfRun do not allocate unless they fail.
type Tariff struct {
	// Model is the name under which usage is billed.
	Model string
	// ContextWindow and MaxOutputTokens bound the input and the output of one call; 0 is unknown.
	ContextWindow, MaxOutputTokens uint64

	base     *variant  // nil if the model has no price, or only prices of units
	variants []variant // the most specific first

	unpublished []Price
	currency    string // of the book
}

// Priced reports whether the model has a price for tokens or calls.
func (t *Tariff) Priced() bool { return t.base != nil }

// HasVariants reports whether the model has prices for some calls or units, also if it is not Priced.
func (t *Tariff) HasVariants() bool { return len(t.variants) > 0 }

// Price returns the price that applies where no variant does. It is the zero value if the model is not priced.
func (t *Tariff) Price() Price {
	if t.base == nil {
		return Price{}
	}
	return t.base.price
}

// Unpublished returns the included prices that the book lacks for the model, in the order in which to publish them. The caller
// must not change them.
func (t *Tariff) Unpublished() []Price {
	if len(t.unpublished) > 0 && t.currency != "" && t.currency != t.unpublished[0].Currency {
		return nil
	}
	return t.unpublished
}

// pick returns the price for a class of a usage, or nil. The price for long contexts applies to single
// calls, so the mean length selects it for the sum of several.
func (t *Tariff) pick(u *Usage, class string) *variant {
	length := u.InputTokens / max(u.Requests, 1)
	for i := range t.variants {
		if v := &t.variants[i]; v.class == class && (v.tier == "" || v.tier == u.ServiceTier) && v.reaches(length) {
			return v
		}
	}
	if class == "" {
		return t.base
	}
	return nil
}

// usageShare is the part of a usage that one price applies to. The variant is nil if there is no price.
type usageShare struct {
	class      string
	variant    *variant
	quantities Quantities
}

const maxShares = 9 // the rest, and one for each of PartClasses

// divide appends the shares of a valid usage. The first has all that no class has taken.
func (t *Tariff) divide(shares []usageShare, u *Usage) []usageShare {
	rest, hour := *u, u.CacheWriteHourTokens
	if hour > 0 && t.pick(u, CacheWriteHour) == nil {
		hour = 0 // they cost what other cache writes cost
	}
	shares = append(shares, usageShare{variant: t.pick(u, "")})
	for _, c := range [...]struct {
		class         string
		input, output uint64
	}{
		{CacheWrite, u.CacheWriteTokens - hour, 0},
		{CacheWriteHour, hour, 0},
		{Audio, u.AudioInputTokens, u.AudioOutputTokens},
		{ImageTokens, u.ImageInputTokens, u.ImageOutputTokens},
	} {
		if c.input == 0 && c.output == 0 {
			continue
		}
		if v := t.pick(u, c.class); v != nil {
			shares = append(shares, usageShare{c.class, v, Usage{InputTokens: c.input, OutputTokens: c.output}.Quantities()})
			rest.InputTokens -= c.input
			rest.OutputTokens -= c.output
		}
	}
	shares[0].quantities = rest.Quantities()
	for i, n := range u.counts() {
		if class := unitKinds[i].suffix; n > 0 {
			shares = append(shares, usageShare{class, t.pick(u, class), Usage{Requests: n}.Quantities()})
		}
	}
	return shares
}

// Cost returns what a call with this usage is billed. Under graduated tiers, it is the cost at the start of a month.
func (t *Tariff) Cost(u *Usage) (Nano, error) {
	if err := t.check(u); err != nil {
		return 0, err
	}
	valid := *u
	valid.Clamp()
	var space [maxShares]usageShare
	var total Nano
	for _, s := range t.divide(space[:0], &valid) {
		if s.variant == nil {
			continue
		}
		share := s.quantities.Usage()
		amount, ok := s.variant.price.amount(&share, &Usage{})
		if total += amount; !ok || total > MaxAmount {
			return 0, ErrTooMuch
		}
	}
	return total, nil
}

// CostOfRun returns the cost of a run, without a fee for requests.
func (t *Tariff) CostOfRun(u Usage) (Nano, error) {
	reached := t.upTo(u.InputTokens / max(u.Requests, 1))
	u.Requests = 0
	return reached.Cost(&u)
}

// upTo returns the tariff without the prices for longer contexts.
func (t *Tariff) upTo(length uint64) *Tariff {
	reached := *t
	reached.variants = slices.DeleteFunc(slices.Clone(t.variants), func(v variant) bool { return !v.reaches(length) })
	return &reached
}

// Unit returns Second, Image or Character if the model is priced by that unit and not by tokens, and otherwise "".
func (t *Tariff) Unit() string {
	if t.base != nil && t.base.ceilings != (ceilings{}) {
		return ""
	}
	for _, class := range [...]string{Second, Image, Character} { // a video model also has a price for the images of its prompt
		if t.pick(&Usage{}, class) != nil {
			return class
		}
	}
	return ""
}

// check returns an error if the prices would make a part of the usage free although it is not.
func (t *Tariff) check(u *Usage) error {
	tokens := u.InputTokens > 0 || u.OutputTokens > 0
	free := t.base != nil && t.base.ceilings == ceilings{}
	byTokens := t.base != nil && !free && (tokens || t.base.price.PerRequest > 0)
	byUnits, lacking := false, ""
	for i, n := range u.counts() {
		class := unitKinds[i].suffix
		if n == 0 && byTokens {
			continue
		}
		switch priced := t.pick(u, class) != nil; {
		case priced && class != Search && n > 0:
			byUnits = true
		case priced && class != Search:
			lacking = string(unitKinds[i].meter)
		case !priced && n > 0 && t.base != nil && !free && (class == Search || !byTokens):
			return fmt.Errorf("%w for %s of model %q: set one with %s",
				ErrNoPrice, unitKinds[i].meter, t.Model, shell.Command("clawd price set --per-request AMOUNT", t.Model+class))
		}
	}
	switch {
	case byUnits:
		return nil
	case lacking != "" && (t.base == nil || free):
		return fmt.Errorf("%w for this call: model %q is priced by %s, and the call does not state their number",
			ErrNoPrice, t.Model, lacking)
	case t.base == nil:
		return t.errUnpriced()
	}
	return nil
}

func (t *Tariff) errUnpriced() error {
	advice := ": if the model is new, run clawd price update; otherwise set a price with"
	if len(t.unpublished) > 0 && t.Unpublished() == nil {
		advice = fmt.Sprintf(" in %s (the included price is in %s): set one with", t.currency, t.unpublished[0].Currency)
	}
	return fmt.Errorf("%w for model %q%s %s "+
		"--cached-input-per-million AMOUNT --cache-write-per-million AMOUNT",
		ErrNoPrice, t.Model, advice, shell.Command("clawd price set --input-per-million AMOUNT --output-per-million AMOUNT", t.Model))
}

// Bound returns the highest cost of any call whose quantities are at most those of most. The parts of most may overlap. All input
// may be written to a cache, all output may be reasoning, and the provider may ignore the service tier. The tier "auto" may also
// become "priority".
func (t *Tariff) Bound(most *Usage) (Nano, error) {
	if err := t.check(most); err != nil {
		return 0, err
	}
	return t.bound(most)
}

func (t *Tariff) bound(most *Usage) (Nano, error) {
	rest := t.ceilings(most, "")
	rest.input = max(rest.input, t.ceilings(most, CacheWrite).input)
	sum := product{}.plus(most.InputTokens, rest.input).plus(most.OutputTokens, rest.output).plus(max(most.Requests, 1), rest.request)
	for _, c := range [...]struct {
		class         string
		input, output uint64
	}{
		{CacheWriteHour, most.CacheWriteHourTokens, 0},
		{Audio, most.AudioInputTokens, most.AudioOutputTokens},
		{ImageTokens, most.ImageInputTokens, most.ImageOutputTokens},
	} {
		if c.input > 0 || c.output > 0 {
			of := t.ceilings(most, c.class)
			sum = sum.plus(min(c.input, most.InputTokens), max(of.input-rest.input, 0))
			sum = sum.plus(min(c.output, most.OutputTokens), max(of.output-rest.output, 0))
		}
	}
	for i, n := range most.counts() {
		if n > 0 {
			sum = sum.plus(n, t.ceilings(most, unitKinds[i].suffix).request)
		}
	}
	amount, ok := sum.divided(1)
	if !ok {
		return 0, ErrTooMuch
	}
	return amount, nil
}

// ceilings are the highest prices of one token and of one request. They are rounded up to whole Nano, so that they also cover the
// rounding of items.
type ceilings struct{ input, output, request Nano }

func (t *Tariff) ceilings(most *Usage, class string) (c ceilings) {
	if class == "" && t.base != nil {
		c = t.base.ceilings
	}
	for i := range t.variants {
		v := &t.variants[i]
		tier := v.tier == "" || v.tier == most.ServiceTier || v.tier == "priority" && most.ServiceTier == "auto"
		if v.class == class && tier && v.reaches(most.InputTokens) {
			c = ceilings{max(c.input, v.ceilings.input), max(c.output, v.ceilings.output), max(c.request, v.ceilings.request)}
		}
	}
	return c
}

// OutputWithin returns the largest number of output tokens, at most that of most, for which Bound is at most amount. It returns 0
// if there is none.
func (t *Tariff) OutputWithin(most *Usage, amount Nano) uint64 {
	if t.check(most) != nil {
		return 0
	}
	lower := *most
	return uint64(sort.Search(int(min(most.OutputTokens, MaxQuantity)), func(n int) bool {
		lower.OutputTokens = uint64(n) + 1
		bound, err := t.bound(&lower)
		return err != nil || bound > amount
	}))
}

func (p *Price) ceilings() ceilings {
	return ceilings{max(p.ceiling(Input), p.ceiling(CachedInput)), max(p.ceiling(Output), p.ceiling(Reasoning)), p.ceiling(Requests)}
}

func (p *Price) ceiling(m Meter) Nano {
	price, per := p.flat(m)
	for i, tier := range p.Tiers.of(m) {
		if i == 0 || tier.Price > price {
			price = tier.Price
		}
	}
	return (price + Nano(per) - 1) / Nano(per)
}

// amount is the total of Rate. It does not allocate.
func (p *Price) amount(u, before *Usage) (total Nano, ok bool) {
	for _, m := range meters {
		n := u.of(m)
		if n == 0 {
			continue
		}
		var amount Nano
		price, per := p.flat(m)
		if tiers := p.Tiers.of(m); len(tiers) > 0 {
			amount, ok = tierAmount(tiers, before.of(m), before.of(m)+n, per)
		} else {
			amount, ok = product{}.plus(n, price).divided(per)
		}
		total += amount
		if !ok {
			return 0, false
		}
	}
	return total, total <= MaxAmount
}

package rating

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
)

// ContextPrice has the amounts for all tokens of a call with more than Above input tokens. They are for a million tokens.
type ContextPrice struct {
	Above                    uint64 `json:"above"`
	InputPerMillion          Nano   `json:"input_per_million"`
	OutputPerMillion         Nano   `json:"output_per_million"`
	CachedInputPerMillion    *Nano  `json:"cached_input_per_million,omitempty"`
	ReasoningPerMillion      *Nano  `json:"reasoning_per_million,omitempty"`
	CacheWritePerMillion     *Nano  `json:"cache_write_per_million,omitempty"`
	CacheWriteHourPerMillion *Nano  `json:"cache_write_1h_per_million,omitempty"`
}

const maxContextPrices = 8

// Parts returns the amounts for cache writes, searches and long contexts as prices of the model with a suffix, under which their
// usage is billed. Each has the history of corrections of its amounts.
func (p *Price) Parts() (parts []Price) {
	add := func(suffix string, part Price) {
		part.Model = p.Model + suffix
		part.Currency = p.Currency
		part.EffectiveFrom = p.EffectiveFrom
		parts = append(parts, part)
	}
	addWrites := func(suffix string, usual, hour *Nano) {
		if usual != nil {
			add(suffix+CacheWrite, Price{InputPerMillion: *usual})
		}
		if hour != nil {
			add(suffix+CacheWriteHour, Price{InputPerMillion: *hour})
		}
	}
	addWrites("", p.CacheWritePerMillion, p.CacheWriteHourPerMillion)
	if p.PerSearch != nil {
		add(Search, Price{PerRequest: *p.PerSearch})
	}
	for _, c := range p.LongContext {
		suffix := AboveSuffix + strconv.FormatUint(c.Above, 10)
		add(suffix, Price{
			InputPerMillion: c.InputPerMillion, OutputPerMillion: c.OutputPerMillion, PerRequest: p.PerRequest,
			CachedInputPerMillion: c.CachedInputPerMillion, ReasoningPerMillion: c.ReasoningPerMillion,
		})
		addWrites(suffix, c.CacheWritePerMillion, c.CacheWriteHourPerMillion)
	}
	for _, c := range p.Corrections {
		if former := c.Former.Parts(); len(former) == len(parts) { // a correction keeps the parts and their order
			for i := range parts {
				c.Former = former[i].amounts()
				parts[i].Corrections = append(parts[i].Corrections, c)
			}
		}
	}
	return parts
}

// Stated returns the price without the fields that it has inherited.
func (p Price) Stated() Price {
	for _, field := range p.Inherited {
		p.CopyPart(field, &Price{})
	}
	p.Inherited = nil
	return p
}

// CopyPart gives the price one field of another price. field is a name that Inherited can have.
func (p *Price) CopyPart(field string, from *Price) {
	switch field {
	case "cached_input_per_million":
		p.CachedInputPerMillion = from.CachedInputPerMillion
	case "cache_write_per_million":
		p.CacheWritePerMillion = from.CacheWritePerMillion
	case "cache_write_1h_per_million":
		p.CacheWriteHourPerMillion = from.CacheWriteHourPerMillion
	case "per_search":
		p.PerSearch = from.PerSearch
	case "long_context":
		p.LongContext = from.LongContext
	}
}

// IsPart reports whether a book has derived the price from another one.
func (p *Price) IsPart() bool { return p.until != 0 }

// SameParts reports whether two versions of a pattern divide usage in the same way.
func (p *Price) SameParts(o *Price) bool {
	return slices.EqualFunc(p.Parts(), o.Parts(), func(a, b Price) bool { return a.Model == b.Model })
}

// addParts adds the parts of the versions of a pattern. They end when the next version begins, so that no amount of an earlier
// version combines with a later one. A price that was published with the suffix and the same time takes precedence.
func (b *Book) addParts(versions []Price) {
	for i := range versions {
		for _, part := range versions[i].Parts() {
			part.until = math.MaxInt64
			if i+1 < len(versions) {
				part.until = int64(versions[i+1].EffectiveFrom)
			}
			list := b.versions[part.Model]
			at, found := slices.BinarySearchFunc(list, part, func(a, b Price) int { return cmp.Compare(a.EffectiveFrom, b.EffectiveFrom) })
			if !found {
				b.versions[part.Model] = slices.Insert(slices.Clip(list), at, part)
			}
		}
	}
}

func (p *Price) validateParts() error {
	switch {
	case p.CacheWriteHourPerMillion != nil && p.CacheWritePerMillion == nil:
		return fieldError("cache_write_per_million", "must be given with cache_write_1h_per_million")
	case len(p.LongContext) > maxContextPrices:
		return fieldError("long_context", fmt.Sprintf("must have at most %d ranges", maxContextPrices))
	case len(p.LongContext) > 0 && !p.Tiers.IsZero():
		return fieldError("long_context", "does not go with tiers")
	}
	var below uint64
	for i := range p.LongContext {
		if field, reason := p.LongContext[i].fault(p, below); field != "" {
			return fieldError(fmt.Sprintf("long_context[%d].%s", i, field), reason)
		}
		below = p.LongContext[i].Above
	}
	for _, part := range p.Parts() {
		if len(part.Model) > maxModelLen {
			return fieldError("model", fmt.Sprintf("must leave room for %q in its %d bytes", part.Model[len(p.Model):], maxModelLen))
		}
	}
	return nil
}

// fault returns the first invalid field. A range must state each amount that its price has: otherwise a long call would be
// billed at a mixture of both.
func (c *ContextPrice) fault(p *Price, below uint64) (field, reason string) {
	if c.Above <= below || c.Above > MaxQuantity {
		return "above", fmt.Sprintf("must be greater than %d, and at most %d", below, int64(MaxQuantity))
	}
	for _, a := range []struct {
		field     string
		own, base *Nano
	}{
		{"input_per_million", &c.InputPerMillion, &p.InputPerMillion},
		{"output_per_million", &c.OutputPerMillion, &p.OutputPerMillion},
		{"cached_input_per_million", c.CachedInputPerMillion, p.CachedInputPerMillion},
		{"reasoning_per_million", c.ReasoningPerMillion, p.ReasoningPerMillion},
		{"cache_write_per_million", c.CacheWritePerMillion, p.CacheWritePerMillion},
		{"cache_write_1h_per_million", c.CacheWriteHourPerMillion, p.CacheWriteHourPerMillion},
	} {
		switch {
		case a.own != nil && !validPrice(*a.own):
			return a.field, fmt.Sprintf("must be between 0 and %v", MaxPrice)
		case a.base != nil && *a.base > 0 && (a.own == nil || *a.own == 0):
			return a.field, "must be given, because the price has this amount for shorter calls"
		}
	}
	return "", ""
}

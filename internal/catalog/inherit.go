package catalog

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/rating"
)

// A price of the operator inherits the parts that it omits from the included price of its model, in the
// same proportion to input and output. Otherwise, a discount would make cached tokens ten times dearer.
// In this file, book has the prices of the tenant, and now is in unix ms.

// Complete returns the version that a stated price publishes. If the price repeats a stored version,
// that is the result, although the included prices may have changed since.
func (t *Table) Complete(book *rating.Book, stated rating.Price, now int64) rating.Price {
	stated.Inherited = nil
	stored, exists := book.Version(stated.Model, int64(stated.EffectiveFrom))
	isSameVersion := exists && !stored.IsPart() && stored.Source == stated.Source
	if isSameVersion && t.Repeats(book, &stored, stated, now) {
		stored.Corrections = nil
		return stored
	}
	return t.inherit(book, stated, now)
}

// Repeats reports whether a stated price asks for nothing but the amounts of a stored one.
func (t *Table) Repeats(book *rating.Book, stored *rating.Price, stated rating.Price, now int64) bool {
	filled := stated
	for _, field := range stored.Inherited {
		if lacks(filled, field) {
			filled.CopyPart(field, stored)
		}
	}
	return stored.SameAmounts(&filled) || stored.SameAmounts(new(t.inherit(book, stated, now)))
}

// Correct returns the amounts that the correction of a version gives it. The inherited parts follow the
// corrected input and output, unless the correction changes them itself.
func (t *Table) Correct(book *rating.Book, stored *rating.Price, stated rating.Price, now int64) rating.Price {
	stated.Inherited = nil
	for _, field := range stored.Inherited {
		kept := stated
		kept.CopyPart(field, stored)
		if lacks(stated, field) || kept.SameAmounts(&stated) {
			stated = kept
			stated.Inherited = append(stated.Inherited, field)
		}
	}
	derived, next := stated.Stated(), stated
	derived.Currency = stored.Currency
	derived = t.inherit(book, derived, now)
	for _, field := range stated.Inherited {
		if !lacks(derived, field) {
			next.CopyPart(field, &derived)
		}
	}
	if !next.SameParts(&stated) { // The included price has got other ranges, by which past usage was not divided.
		next.LongContext = stated.LongContext
	}
	return next
}

func lacks(p rating.Price, field string) bool {
	without := p
	without.CopyPart(field, &rating.Price{})
	return without.SameAmounts(&p)
}

func (t *Table) inherit(book *rating.Book, p rating.Price, now int64) rating.Price {
	listed := t.At(p.Model, now)
	hasProportion := listed[""].InputPerMillion > 0 && p.InputPerMillion > 0 && p.OutputPerMillion > 0
	if p.Included() || !hasProportion {
		return p
	}
	// The operator can also state a part as a price of its own, under the name with its suffix.
	maps.DeleteFunc(listed, func(suffix string, _ rating.Price) bool {
		own, found := book.Of(p.Model+suffix, max(now, int64(p.EffectiveFrom)))
		return suffix != "" && found && !own.Included() && !own.IsPart() && strings.HasSuffix(own.Model, suffix)
	})
	part := func(suffix string) rating.Price { return ScaledLike(listed[suffix], listed[""], &p) }
	input := func(suffix string) *rating.Nano {
		if _, found := listed[suffix]; !found {
			return nil
		}
		return new(part(suffix).InputPerMillion)
	}
	inherit := func(field string, own **rating.Nano, amount *rating.Nano) {
		if *own == nil && amount != nil {
			*own = amount
			p.Inherited = append(p.Inherited, field)
		}
	}
	if search, found := listed[rating.Search]; found && p.Currency == Currency {
		inherit("per_search", &p.PerSearch, &search.PerRequest)
	}
	if len(p.LongContext) > 0 || !p.Tiers.IsZero() { // Each range or tier would have to inherit, too.
		return p
	}
	inherit("cached_input_per_million", &p.CachedInputPerMillion, part("").CachedInputPerMillion)
	inherit("cache_write_per_million", &p.CacheWritePerMillion, input(rating.CacheWrite))
	if p.CacheWritePerMillion != nil {
		inherit("cache_write_1h_per_million", &p.CacheWriteHourPerMillion, input(rating.CacheWriteHour))
	}
	inheritRanges(&p, listed)
	if len(p.LongContext) > 0 {
		p.Inherited = append(p.Inherited, "long_context")
	}
	return p
}

// inheritRanges gives a price the ranges for long contexts. Each of its amounts rises as much as that of input or output does.
func inheritRanges(p *rating.Price, listed map[string]rating.Price) {
	for _, suffix := range slices.Sorted(maps.Keys(listed)) {
		above, err := strconv.ParseUint(strings.TrimPrefix(suffix, rating.AboveSuffix), 10, 64)
		if err != nil {
			continue
		}
		long := listed[suffix]
		scaled := ScaledLike(*p, listed[""], &long)
		write := func(amount *rating.Nano) *rating.Nano {
			return ScaledLike(rating.Price{CachedInputPerMillion: amount}, listed[""], &long).CachedInputPerMillion
		}
		p.LongContext = append(p.LongContext, rating.ContextPrice{
			Above: above, InputPerMillion: scaled.InputPerMillion, OutputPerMillion: scaled.OutputPerMillion,
			CachedInputPerMillion: scaled.CachedInputPerMillion, ReasoningPerMillion: scaled.ReasoningPerMillion,
			CacheWritePerMillion: write(p.CacheWritePerMillion), CacheWriteHourPerMillion: write(p.CacheWriteHourPerMillion),
		})
	}
	slices.SortFunc(p.LongContext, func(a, b rating.ContextPrice) int { return cmp.Compare(a.Above, b.Above) })
}

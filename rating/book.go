package rating

import (
	"cmp"
	"slices"
	"sort"
	"strings"

	"github.com/openclaw/clawd/internal/format/glob"
	"github.com/openclaw/clawd/internal/llm/modelname"
)

// Book is an immutable set of price versions. It is safe for concurrent use.
type Book struct {
	prices   []Price            // in the order of Prices
	versions map[string][]Price // by pattern, with the parts of prices
	models   *glob.Table[[]Price]
	reported []Price // see IsReported; they are in no other field
	currency string

	starts   []int64   // the instants at which versions begin, ascending
	tiers    bool      // some prices have tiers
	suffixes []variant // the suffixes that occur in patterns, the most specific first; without prices

	// own has the prices of the operator. It is the book itself if no price is included.
	own *Book

	tariffs memo
}

// NewBook returns the book of valid prices. If two versions of one pattern have the same EffectiveFrom, the last one counts.
func NewBook(prices []Price) *Book {
	// A node compiles the book for each model that it publishes, and a Price is too large to move in a sort.
	order := make([]int, len(prices))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(i, k int) int {
		p, q := &prices[i], &prices[k]
		return cmp.Or(strings.Compare(p.Model, q.Model), cmp.Compare(p.EffectiveFrom, q.EffectiveFrom), i-k)
	})
	b := &Book{prices: make([]Price, 0, len(prices)), versions: make(map[string][]Price, len(prices))}
	for _, k := range order {
		if IsReported(prices[k].Model) {
			b.reported = append(b.reported, prices[k])
		} else {
			b.prices = append(b.prices, prices[k])
		}
	}
	if len(b.prices) > 0 {
		b.currency = b.prices[0].Currency
	} else if len(b.reported) > 0 {
		b.currency = b.reported[0].Currency
	}
	patterns := make([][]Price, 0, len(prices))
	for from, to := 0, 0; from < len(b.prices); from = to {
		pattern := b.prices[from].Model
		for to < len(b.prices) && b.prices[to].Model == pattern {
			to++
		}
		b.versions[pattern] = b.prices[from:to]
		patterns = append(patterns, b.prices[from:to])
	}
	for _, versions := range patterns {
		b.addParts(versions)
	}
	entries := make([]glob.Entry[[]Price], 0, len(b.versions))
	for pattern, versions := range b.versions {
		entries = append(entries, glob.Entry[[]Price]{Pattern: pattern, Name: pattern, Value: versions})
	}
	b.models = glob.NewTable(entries)
	b.tiers = slices.ContainsFunc(b.prices, func(p Price) bool { return !p.Tiers.IsZero() })
	for i := range b.prices {
		b.starts = append(b.starts, int64(b.prices[i].EffectiveFrom))
	}
	slices.Sort(b.starts)
	b.starts = slices.Clone(slices.Compact(b.starts))
	b.suffixes = suffixesOf(b.versions)
	b.own = b
	if slices.ContainsFunc(b.prices, Price.Included) {
		b.own = NewBook(slices.DeleteFunc(slices.Clone(b.prices), Price.Included))
	}
	return b
}

// Prices returns all versions, ordered by pattern and then by EffectiveFrom. The caller must not change them.
func (b *Book) Prices() []Price { return b.prices }

// HasTiers reports whether the charge of some usage may depend on earlier usage.
func (b *Book) HasTiers() bool { return b.tiers }

// Currency returns the currency of the prices, or "" if there are none. All prices of a tenant have the same one. Until
// it has any, its reported costs determine the currency.
func (b *Book) Currency() string { return b.currency }

// Priced reports whether any model that a pattern matches may have a price of the operator at an instant in unix ms.
func (b *Book) Priced(pattern string, ms int64) bool {
	if !glob.IsPattern(pattern) {
		_, ok := b.own.At(pattern, ms)
		return ok
	}
	literal := func(pattern string) string { return pattern[:strings.IndexAny(pattern+"*", "*?")] }
	return slices.ContainsFunc(b.own.prices, func(p Price) bool {
		mine, other := literal(pattern), literal(p.Model) // a name that both match begins with both
		return int64(p.EffectiveFrom) <= ms && (strings.HasPrefix(mine, other) || strings.HasPrefix(other, mine))
	})
}

// At returns the price of a model at an instant in unix ms. Of the patterns that match and have a version by then, it takes
// the first in the order of [glob.Table], and of that pattern the latest version that is in force. So a price that is
// published in advance leaves the older one in force until it begins.
//
// For a model with the suffix of a class, patterns with the same suffix come first.
//
// At does not distinguish included prices, because statements use it and must be equal on nodes of all versions. New usage
// is priced by [Book.Of].
func (b *Book) At(model string, ms int64) (Price, bool) {
	if _, class, found := strings.Cut(model, classMark); found && b.HasClasses() {
		if p, ok := b.first(model, ms, classMark+class); ok {
			return p, true
		}
	}
	if i := unitKind(model); i >= 0 {
		return b.first(model, ms, unitKinds[i].suffix) // the fee for a call is not the price of a unit
	}
	return b.first(model, ms, "")
}

// Of returns the price for new usage of a model at an instant. A price of the operator comes before an included one. A model
// whose name ends with a date, such as gpt-4o-2024-08-06, has the price of the model without it, unless it has one of its own.
func (b *Book) Of(model string, ms int64) (Price, bool) {
	if e, suffix, marked := ParseEstimate(model); marked {
		model = e.pricedAs() + suffix
	}
	p, ok := b.own.At(model, ms)
	if strings.HasPrefix(model, FreeProvider+"/") && !strings.HasPrefix(p.Model, FreeProvider+"/") {
		if free, published := b.included(freePattern, ms); published { // even if the operator has a price for "*"
			return free, true
		}
	}
	if ok {
		return p, true
	}
	name, dated := modelname.Undated(model)
	if dated {
		p, ok = b.own.At(name, ms)
	}
	if ok || b.own == b {
		return p, ok
	}
	if p, ok = b.included(model, ms); !ok && dated {
		p, ok = b.included(name, ms)
	}
	return p, ok
}

// included returns the included price with exactly this name. The first version also applies before its date, which is only
// the day on which the list was read.
func (b *Book) included(name string, ms int64) (p Price, ok bool) {
	for _, v := range b.versions[name] {
		if v.Included() && (!ok || int64(v.EffectiveFrom) <= ms) {
			p, ok = v, true
		}
	}
	return p, ok
}

// first is At for patterns with a suffix.
func (b *Book) first(model string, ms int64, suffix string) (Price, bool) {
	for versions := range b.models.All(model) {
		if p, ok := at(versions, ms); ok && strings.HasSuffix(p.Model, suffix) {
			return p, true
		}
	}
	return Price{}, false
}

// Version returns the version of a pattern with exactly this EffectiveFrom.
func (b *Book) Version(pattern string, from int64) (Price, bool) {
	if IsReported(pattern) {
		return b.reportedVersion(pattern, from)
	}
	p, ok := at(b.versions[pattern], from)
	return p, ok && int64(p.EffectiveFrom) == from
}

func at(versions []Price, ms int64) (Price, bool) {
	i := sort.Search(len(versions), func(i int) bool { return int64(versions[i].EffectiveFrom) > ms })
	if i == 0 || versions[i-1].IsPart() && ms >= versions[i-1].until {
		return Price{}, false
	}
	return versions[i-1], true
}

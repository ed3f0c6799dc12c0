package rating

import (
	"cmp"
	"slices"
	"sort"
	"strings"

	"github.com/openclaw/clawd/internal/glob"
)

// Book is an immutable set of price versions.
type Book struct {
	prices   []Price            // in the order of Prices
	versions map[string][]Price // parts of prices, by pattern
	models   *glob.Table[[]Price]

	tiers      bool     // some prices have tiers
	classes    bool     // some prices are for classes of usage
	thresholds []uint64 // of long contexts, descending
}

// NewBook returns the book of valid prices. If two versions of one pattern have the same EffectiveFrom, the last one counts.
func NewBook(prices []Price) *Book {
	b := &Book{prices: slices.Clone(prices), versions: make(map[string][]Price)}
	slices.SortStableFunc(b.prices, func(a, b Price) int {
		return cmp.Or(cmp.Compare(a.Model, b.Model), cmp.Compare(a.EffectiveFrom, b.EffectiveFrom))
	})
	var entries []glob.Entry[[]Price]
	for from, to := 0, 0; from < len(b.prices); from = to {
		pattern := b.prices[from].Model
		for to < len(b.prices) && b.prices[to].Model == pattern {
			to++
		}
		b.versions[pattern] = b.prices[from:to]
		entries = append(entries, glob.Entry[[]Price]{Pattern: pattern, Name: pattern, Value: b.prices[from:to]})
	}
	b.models = glob.NewTable(entries)
	b.tiers = slices.ContainsFunc(b.prices, func(p Price) bool { return !p.Tiers.IsZero() })
	b.noteClasses()
	return b
}

// Prices returns all versions, ordered by pattern and then by EffectiveFrom. The caller must not change them.
func (b *Book) Prices() []Price { return b.prices }

// HasTiers reports whether the charge of some usage may depend on earlier usage.
func (b *Book) HasTiers() bool { return b.tiers }

// Currency returns the currency of the prices, or "" if there are none. All prices of a tenant have the same one.
func (b *Book) Currency() string {
	if len(b.prices) == 0 {
		return ""
	}
	return b.prices[0].Currency
}

// Priced reports whether any model that a pattern matches may have a price at an instant in unix ms.
func (b *Book) Priced(pattern string, ms int64) bool {
	if !glob.IsPattern(pattern) {
		_, ok := b.At(pattern, ms)
		return ok
	}
	return slices.ContainsFunc(b.prices, func(p Price) bool { return int64(p.EffectiveFrom) <= ms })
}

// At returns the price of a model at an instant in unix ms. Of the patterns that match and have a version by then, it takes
// the first in the order of [glob.Table], and of that pattern the latest version that is in force. So a price that is
// published in advance leaves the older one in force until it begins.
//
// For a model with the suffix of a class, patterns with the same suffix come first.
func (b *Book) At(model string, ms int64) (Price, bool) {
	if _, class, found := strings.Cut(model, classMark); found && b.classes {
		if p, ok := b.first(model, ms, classMark+class); ok {
			return p, true
		}
	}
	if i := unitKind(model); i >= 0 {
		return b.first(model, ms, unitKinds[i].suffix) // the fee for a call is not the price of a unit
	}
	return b.first(model, ms, "")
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
	p, ok := at(b.versions[pattern], from)
	return p, ok && int64(p.EffectiveFrom) == from
}

func at(versions []Price, ms int64) (Price, bool) {
	i := sort.Search(len(versions), func(i int) bool { return int64(versions[i].EffectiveFrom) > ms })
	if i == 0 {
		return Price{}, false
	}
	return versions[i-1], true
}

package rating

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/openclaw/clawd/internal/format/glob"
	"github.com/openclaw/clawd/internal/llm/modelname"
)

// ModelNames are the names by which the price of a call is found.
type ModelNames struct {
	// Provider is the name or the host of the upstream, or "" if it is unknown.
	Provider string
	// Host is the host of the upstream, if Provider is a name that does not tell who serves the model.
	Host string
	// Requested is the model of the request. Answered is the model of the answer, or "" before there is one.
	Requested, Answered string
}

// Server returns the name or the host that selects the included prices.
func (n ModelNames) Server() string { return cmp.Or(n.Host, n.Provider) }

// FreeProvider is the provider of models that cost nothing, such as local ones. Their usage is billed as "free/MODEL".
const FreeProvider = "free"

// SelfHosted is the host of a model that its user runs. It is free unless the operator has set a price.
const SelfHosted = "self-hosted.invalid"

const freePattern = FreeProvider + "/*"

// Catalog is a list of prices that a node can publish as included prices. Its values must be comparable.
type Catalog interface {
	// Find returns the listing of a model. The set of the names of all listings is finite.
	Find(provider, model string) (Listing, bool)
}

// Listing is what a catalog has for one model.
type Listing struct {
	// Name is the name of the published price: the model, or PROVIDER/model if the bare name would have another price.
	Name string
	// Prices have a Source, and only their suffix as their Model. Those with the same EffectiveFrom form a set, which replaces the
	// earlier set as a whole. The sets are in the order of time, and each ends with the price without a suffix.
	Prices []Price
}

// Tariff returns the tariff of a call at an instant in unix ms. The catalog may be nil. It looks for
//
//  1. a price of the operator for PROVIDER/Requested or Requested, and then for the same forms of Answered;
//  2. a listing of Answered or Requested in the catalog; see [Tariff.Unpublished];
//  3. an included price that another node has published.
//
// A repeated call does not allocate.
func (b *Book) Tariff(c Catalog, names ModelNames, ms int64) *Tariff {
	if names.Answered == names.Requested {
		names.Answered = ""
	}
	key := memoKey{c, names}
	if t := b.tariffs.get(key, ms); t != nil {
		return t
	}
	// The names may be parts of a large buffer, or of one that is reused.
	key.names = ModelNames{
		Provider: strings.Clone(names.Provider), Host: strings.Clone(names.Host),
		Requested: strings.Clone(names.Requested), Answered: strings.Clone(names.Answered),
	}
	t := b.resolve(c, key.names, ms)
	from, until := b.unchangedAround(ms)
	b.tariffs.put(key, memoEntry{t, from, until})
	return t
}

func (b *Book) resolve(c Catalog, names ModelNames, ms int64) *Tariff {
	if names.Provider == FreeProvider {
		return b.freeTariff(cmp.Or(names.Requested, names.Answered), ms)
	}
	if e, suffix, marked := ParseEstimate(names.Requested); marked && suffix == "" && names.Provider == "" {
		return b.estimatedTariff(c, e, ms)
	}
	listed, listing, found := findListing(c, names)
	model, own := b.ownName(names, ms)
	switch {
	case !own && names.Host == SelfHosted:
		return b.freeTariff(cmp.Or(names.Requested, names.Answered), ms)
	case !own && found:
		model = listed
	case !own:
		model = b.publishedName(names, ms)
	}
	t := b.tariffOf(model, ms)
	if !found {
		return t
	}
	last := &listing.Prices[len(listing.Prices)-1]
	t.ContextWindow, t.MaxOutputTokens = cmp.Or(t.ContextWindow, last.ContextWindow), cmp.Or(t.MaxOutputTokens, last.MaxOutputTokens)
	if t.base == nil || t.base.price.Included() {
		t.unpublished = b.lacks(listing)
	}
	return t
}

// freeTariff is resolve for FreeProvider. A price of zero is valid in every currency.
func (b *Book) freeTariff(model string, ms int64) *Tariff {
	model = FreeProvider + "/" + model
	t := b.tariffOf(strings.ToValidUTF8(model[:min(len(model), maxModelLen)], ""), ms)
	if t.base == nil || !strings.HasPrefix(t.base.price.Model, FreeProvider+"/") { // a price for "*" is not meant for it
		t.unpublished = []Price{{Model: freePattern, Currency: cmp.Or(b.Currency(), "USD"), Source: FreeProvider, EffectiveFrom: 1}}
	}
	return t
}

// ownName returns the first name of a call that has a price of the operator.
func (b *Book) ownName(names ModelNames, ms int64) (model string, ok bool) {
	for _, model := range [...]string{names.Requested, names.Answered} {
		if model == "" {
			continue
		}
		if prefixed := names.Provider + "/" + model; names.Provider != "" && len(prefixed) <= maxModelLen {
			if p, ok := b.own.Of(prefixed, ms); ok && strings.HasPrefix(p.Model, names.Provider+"/") {
				return prefixed, true
			}
		}
		if _, ok := b.own.Of(model, ms); ok {
			return model, true
		}
	}
	return "", false
}

// publishedName returns the name of a call that the catalog of this node does not know. A newer node may have published a price.
func (b *Book) publishedName(names ModelNames, ms int64) string {
	for _, model := range [...]string{modelname.Provider(names.Server()) + "/" + names.Requested, names.Requested, names.Answered} {
		if p, ok := b.Of(model, ms); ok && p.Included() && p.Model != freePattern {
			return model
		}
	}
	model := cmp.Or(names.Requested, names.Answered)
	if names.Provider != "" && strings.HasPrefix(model, FreeProvider+"/") { // a request cannot make an upstream free
		model = names.Provider + "/" + model
		return strings.ToValidUTF8(model[:min(len(model), maxModelLen)], "")
	}
	return model
}

// findListing returns the listing of a call, and the name under which to bill it. The answer says which model ran. If the
// requested one costs the same, statements keep its name.
func findListing(c Catalog, names ModelNames) (model string, l Listing, ok bool) {
	model, l, ok = findDated(c, names.Server(), names.Requested)
	answered, other, found := findDated(c, names.Server(), names.Answered)
	same := func(a, b Price) bool {
		a.ContextWindow, a.MaxOutputTokens = b.ContextWindow, b.MaxOutputTokens
		return a.Model == b.Model && a.SameAmounts(&b)
	}
	if ok && found && isMoreSpecific(names.Requested, names.Answered) {
		return model, l, true
	}
	if found && (!ok || !slices.EqualFunc(l.Prices, other.Prices, same)) {
		return answered, other, true
	}
	return model, l, ok
}

// isMoreSpecific reports whether a name is another one with a part that selects a price, such as an inference profile of Bedrock.
func isMoreSpecific(name, other string) bool {
	return strings.Contains(name, other) && slices.Equal(modelname.Words(name), modelname.Words(other))
}

func findDated(c Catalog, provider, model string) (billed string, l Listing, ok bool) {
	if c == nil || model == "" {
		return "", l, false
	}
	if l, ok = c.Find(provider, model); ok {
		return l.Name, l, true
	}
	name, dated := modelname.Undated(model)
	if !dated {
		return "", l, false
	}
	l, ok = c.Find(provider, name)
	return l.Name + model[len(name):], l, ok
}

// lacks returns the sets of a listing that the book needs. It needs none if it has the same amounts, or prices from a later list.
func (b *Book) lacks(l Listing) (missing []Price) {
	start := 0
	for i := range l.Prices {
		if l.Prices[i].Model != "" {
			continue
		}
		set := l.Prices[start : i+1]
		start = i + 1
		if b.hasSet(l.Name, set) {
			continue
		}
		for _, p := range set {
			p.Model = l.Name + p.Model
			if _, exists := b.Version(p.Model, int64(p.EffectiveFrom)); !exists && len(p.Model) <= maxModelLen {
				missing = append(missing, p)
			}
		}
	}
	return missing
}

func (b *Book) hasSet(name string, set []Price) bool {
	from := set[0].EffectiveFrom
	base, ok := b.included(name, int64(from))
	if !ok || base.EffectiveFrom == from { // a part of this set may still be on its way from another node
		return false
	}
	if base.EffectiveFrom > from {
		return true
	}
	have := 1
	for i := range b.suffixes {
		if _, ok := b.Version(name+b.suffixes[i].suffix, int64(base.EffectiveFrom)); ok {
			have++
		}
	}
	return have == len(set) && !slices.ContainsFunc(set, func(want Price) bool {
		p, ok := b.Version(name+want.Model, int64(base.EffectiveFrom))
		original, _ := p.Original()
		return !ok || !original.SameAmounts(&want)
	})
}

// tariffOf collects the published prices of a model.
func (b *Book) tariffOf(model string, ms int64) *Tariff {
	t := &Tariff{Model: model, currency: b.Currency()}
	if p, ok := b.Of(model, ms); ok {
		t.base = &variant{model: model, price: p, ceilings: p.ceilings()}
		t.ContextWindow, t.MaxOutputTokens = p.ContextWindow, p.MaxOutputTokens
	}
	stems := []string{model}
	if name, dated := modelname.Undated(model); dated {
		stems = append(stems, name)
	}
	for i := range b.suffixes {
		v := b.suffixes[i]
		for _, stem := range stems {
			v.model = stem + v.suffix
			p, ok := b.Of(v.model, ms)
			if ok && strings.HasSuffix(p.Model, v.suffix) && len(v.model) <= maxModelLen && b.belongs(&p, &v, t.base, ms) {
				v.price, v.ceilings = p, p.ceilings()
				t.variants = append(t.variants, v)
				break
			}
		}
	}
	return t
}

// belongs reports whether the price of a variant goes with the price of the model.
func (b *Book) belongs(p *Price, v, base *variant, ms int64) bool {
	stem := strings.TrimSuffix(p.Model, v.suffix)
	switch {
	case p.Included(): // only with its own set
		return base != nil && base.price.Included() && base.price.Model == stem && base.price.EffectiveFrom == p.EffectiveFrom
	case base == nil || base.price.Model == stem || CountsUnits(v.class):
		return true
	case !glob.IsPattern(stem) && v.class != "": // a dated model has the classes of the model without the date
		return true
	}
	// A price for big*#batch modifies the price for big*, and says nothing about big-mini if that has its own price.
	_, modifiesOther := at(b.own.versions[stem], ms)
	return !modifiesOther
}

// unchangedAround returns the period around an instant in which no version begins.
func (b *Book) unchangedAround(ms int64) (from, until int64) {
	i, found := slices.BinarySearch(b.starts, ms)
	if found {
		i++
	}
	from, until = math.MinInt64, math.MaxInt64
	if i > 0 {
		from = b.starts[i-1]
	}
	if i < len(b.starts) {
		until = b.starts[i]
	}
	return from, until
}

// maxMemo bounds the tariffs that a book remembers, because agents choose the names.
const maxMemo = 512

// memo remembers the tariffs of a book.
type memo struct {
	mu      sync.RWMutex
	entries map[memoKey]memoEntry
}

type memoKey struct {
	catalog Catalog
	names   ModelNames
}

type memoEntry struct {
	tariff      *Tariff
	from, until int64
}

func (m *memo) get(key memoKey, ms int64) *Tariff {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if e := m.entries[key]; e.from <= ms && ms < e.until {
		return e.tariff
	}
	return nil
}

func (m *memo) put(key memoKey, e memoEntry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.entries == nil || len(m.entries) >= maxMemo {
		m.entries = make(map[memoKey]memoEntry)
	}
	m.entries[key] = e
}

package rating

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func perToken(model string, input, output Nano) Price {
	return Price{Model: model, Currency: "USD", InputPerMillion: input * Unit, OutputPerMillion: output * Unit}
}

func perUnit(model string, amount Nano) Price {
	return Price{Model: model, Currency: "USD", PerRequest: amount}
}

// billed is what a node charges for an event: the sum of its parts.
func billed(t interface{ Fatal(...any) }, b *Book, model string, u Usage, ms int64) (total Nano) {
	for _, part := range b.Split(&Event{Model: model, Usage: u, OccurredAt: UnixMS(ms)}) {
		if p, ok := b.Of(part.Model, ms); ok {
			charge, err := p.Rate(part.Usage, Usage{})
			if err != nil {
				t.Fatal(err)
			}
			total += charge.Total
		}
	}
	return total
}

func TestBoundIsTheHighestPriceOfARequest(t *testing.T) {
	book := NewBook([]Price{
		perToken("m", 3, 15), perToken("m#cache-write", 4, 0), perToken("m#cache-write-1h", 6, 0), perToken("m#above-2000000", 6, 20),
		perToken("m#priority", 10, 50), perToken("m#batch", 1, 5), perToken("m#audio", 40, 80), perUnit("m#search", Unit/100),
	})
	tariff := book.Tariff(nil, ModelNames{Requested: "m"}, 1)
	for _, c := range []struct {
		input   uint64
		classes Classes
		want    string
	}{
		{1e6, Classes{}, "19"},
		{1e6, Classes{CacheWriteHourTokens: 1e6}, "21"},
		{2e6, Classes{}, "23"},
		{3e6, Classes{}, "38"},
		{1e6, Classes{ServiceTier: "batch"}, "19"},
		{1e6, Classes{ServiceTier: "priority"}, "60"},
		{1e6, Classes{ServiceTier: "auto"}, "60"},
		{1e6, Classes{AudioInputTokens: 5e5}, "37"},
		{1e6, Classes{Units: Units{Searches: 5}}, "19.05"},
	} {
		got, err := tariff.Bound(&Usage{InputTokens: c.input, OutputTokens: 1e6, Classes: c.classes})
		if err != nil || got.String() != c.want {
			t.Errorf("%d tokens, %+v: %v, %v; want %s", c.input, c.classes, got, err, c.want)
		}
	}
}

// Whatever prices there are, Cost is what is billed, no call within a request costs more than its Bound, and OutputWithin is exact.
func TestBoundCoversEveryCall(t *testing.T) {
	var suffixes []string
	for _, tier := range []string{"", "#batch", "#priority"} {
		for _, above := range []string{"", "#above-100", "#above-500"} {
			for _, class := range []string{"", CacheWrite, CacheWriteHour, Audio, ImageTokens} {
				suffixes = append(suffixes, tier+above+class)
			}
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		amount := func() Nano { return Nano(rapid.Int64Range(1, 20*int64(Unit)).Draw(t, "amount")) }
		n := func(most uint64) uint64 { return rapid.Uint64Range(0, most).Draw(t, "quantity") }
		prices := []Price{perUnit("m"+Search, amount())}
		for _, suffix := range append(rapid.SliceOfDistinct(rapid.SampledFrom(suffixes[1:]), rapid.ID).Draw(t, "suffixes"), "") {
			prices = append(prices, Price{
				Model: "m" + suffix, Currency: "USD", InputPerMillion: amount(), OutputPerMillion: amount(),
				CachedInputPerMillion: new(amount()), ReasoningPerMillion: new(amount()), PerRequest: amount() / 1000,
			})
		}
		book := NewBook(prices)
		most := Usage{InputTokens: n(1000), OutputTokens: n(1000), Requests: 1, Classes: Classes{
			CacheWriteHourTokens: n(1000), AudioInputTokens: n(1000), AudioOutputTokens: n(1000), ImageInputTokens: n(1000),
			ImageOutputTokens: n(1000), Units: Units{Searches: n(3)},
			ServiceTier: rapid.SampledFrom([]string{"", "batch", "priority"}).Draw(t, "tier"),
		}}
		used := Usage{
			InputTokens: n(most.InputTokens), CachedInputTokens: n(300), OutputTokens: n(most.OutputTokens), ReasoningTokens: n(300),
			Requests: 1,
			Classes: Classes{
				CacheWriteTokens: n(1000), CacheWriteHourTokens: n(most.CacheWriteHourTokens), Units: Units{Searches: n(most.Searches)},
				AudioInputTokens: n(most.AudioInputTokens), AudioOutputTokens: n(most.AudioOutputTokens),
				ImageInputTokens: n(most.ImageInputTokens), ImageOutputTokens: n(most.ImageOutputTokens),
				ServiceTier: rapid.SampledFrom([]string{"", most.ServiceTier}).Draw(t, "served"),
			},
		}
		used.Clamp()
		if used.Validate() != nil {
			t.Fatalf("%+v: %v", used, used.Validate())
		}
		tariff := book.Tariff(nil, ModelNames{Requested: "m"}, 1)
		bound, errBound := tariff.Bound(&most)
		cost, errCost := tariff.Cost(&used)
		if want := billed(t, book, "m", used, 1); errBound != nil || errCost != nil || cost != want || cost > bound {
			t.Fatalf("billed %v, cost %v, bound %v; %v, %v", want, cost, bound, errCost, errBound)
		}
		left := Nano(n(uint64(bound)))
		fits := func(output uint64) bool {
			lower := most
			lower.OutputTokens = output
			b, err := tariff.Bound(&lower)
			return err == nil && b <= left
		}
		if output := tariff.OutputWithin(&most, left); output > 0 && !fits(output) || output < most.OutputTokens && fits(output+1) {
			t.Fatalf("%d output tokens within %v", output, left)
		}
	})
}

func TestUnknownCostIsAnError(t *testing.T) {
	book := NewBook([]Price{
		perToken("chat", 1, 1), perToken("local", 0, 0), perToken("ear", 0, 0), perUnit("ear#second", 5), perUnit("brush#image", 7),
	})
	tokens := func(u Units) *Usage { return &Usage{InputTokens: 1, Classes: Classes{Units: u}} }
	for _, c := range []struct {
		model string
		usage *Usage
		want  string // a part of the error
	}{
		{"new", tokens(Units{}), `no price for model "new": if the model is new, run clawd price update; otherwise set a price with clawd price set new `},
		{"it's", tokens(Units{}), `clawd price set 'it'\''s' `},
		{"chat", tokens(Units{Searches: 1}), "clawd price set 'chat#search' --per-request"},
		{"chat", &Usage{Classes: Classes{Units: Units{Characters: 5}}}, "no price for characters"},
		{"ear", tokens(Units{}), "is priced by seconds"},
		{"brush", tokens(Units{}), "is priced by images"},
		{"chat", tokens(Units{Images: 1}), ""},
		{"local", tokens(Units{Searches: 1}), ""},
		{"ear", tokens(Units{Seconds: 3}), ""},
		{"brush", tokens(Units{Images: 3}), ""},
	} {
		_, err := book.Tariff(nil, ModelNames{Requested: c.model}, 1).Bound(c.usage)
		if c.want == "" && err != nil || c.want != "" && (!errors.Is(err, ErrNoPrice) || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s, %+v: %v, want %q", c.model, c.usage.Units, err, c.want)
		}
	}
}

func TestOwnPriceIgnoresTheVariantsOfOtherPrices(t *testing.T) {
	book := NewBook([]Price{
		perToken("big*", 30, 0), perToken("big*#batch", 15, 0), perToken("big-mini", 2, 0),
		perToken("m", 10, 0), perToken("m#batch", 5, 0), perToken("m-2024-05-13", 20, 0),
		perToken("solo", 8, 0), perToken("so*#batch", 4, 0),
	})
	for model, want := range map[string]Nano{"big-mini": 2, "big-x": 15, "m-2024-05-13": 20, "m-2025-01-01": 5, "solo": 4} {
		if got := billed(t, book, model, Usage{InputTokens: 1e6, Classes: Classes{ServiceTier: "batch"}}, 1); got != want*Unit {
			t.Errorf("a batch of %s costs %v, want %d", model, got, want)
		}
	}
}

// listed is a Catalog of models without providers.
type listed struct{ models map[string][]Price }

func (c *listed) Find(_, model string) (Listing, bool) {
	prices, ok := c.models[model]
	return Listing{Name: model, Prices: prices}, ok
}

// catalogOf lists prices for input under names with suffixes, as of an instant.
func catalogOf(from UnixMS, prices ...Price) *listed {
	c := &listed{models: make(map[string][]Price)}
	for _, p := range prices {
		model, _, _ := strings.Cut(p.Model, classMark)
		p.Model, p.Source, p.EffectiveFrom, p.MaxOutputTokens = p.Model[len(model):], "list", from, 99
		c.models[model] = append(c.models[model], p)
	}
	return c
}

// publishing returns the book after a node has published what a call needs.
func publishing(b *Book, c Catalog, names ModelNames, ms int64) *Book {
	return NewBook(append(slices.Clone(b.Prices()), b.Tariff(c, names, ms).Unpublished()...))
}

func TestNamesResolveInOrder(t *testing.T) {
	list := catalogOf(10, perToken("a", 1, 0), perToken("a-2026-01-01", 1, 0), perToken("a-2024-01-01", 2, 0), perToken("b", 3, 0))
	for _, c := range []struct {
		own   []Price
		names ModelNames
		want  string // the billed model and its price
	}{
		{nil, ModelNames{Provider: "p", Requested: "a"}, "a 1"},
		{nil, ModelNames{Provider: "p", Requested: "a-20990101"}, "a-20990101 1"},
		{nil, ModelNames{Provider: "p", Requested: "a", Answered: "a-2026-01-01"}, "a 1"},
		{nil, ModelNames{Provider: "p", Requested: "a", Answered: "a-2024-01-01"}, "a-2024-01-01 2"},
		{nil, ModelNames{Provider: "p", Requested: "a", Answered: "unknown"}, "a 1"},
		{nil, ModelNames{Provider: "azure", Requested: "prod", Answered: "b"}, "b 3"},
		{nil, ModelNames{Provider: "p", Requested: "unknown"}, "unknown 0"},
		{[]Price{perToken("a", 7, 0)}, ModelNames{Provider: "p", Requested: "a", Answered: "b"}, "a 7"},
		{[]Price{perToken("*", 7, 0)}, ModelNames{Provider: "p", Requested: "a"}, "a 7"},
		{[]Price{perToken("*", 7, 0), perToken("a", 8, 0)}, ModelNames{Provider: "p", Requested: "a"}, "a 8"},
		{[]Price{perToken("p/a", 9, 0), perToken("a", 8, 0)}, ModelNames{Provider: "p", Requested: "a"}, "p/a 9"},
		{[]Price{perToken("b", 7, 0)}, ModelNames{Provider: "p", Requested: "prod", Answered: "b-2026-01-01"}, "b-2026-01-01 7"},
		{[]Price{perToken("*", 7, 0)}, ModelNames{Provider: FreeProvider, Requested: "a"}, "free/a 0"},
		{[]Price{perToken("free/a", 4, 0)}, ModelNames{Provider: FreeProvider, Requested: "a"}, "free/a 4"},
	} {
		book := publishing(NewBook(c.own), list, c.names, 20)
		tariff := book.Tariff(list, c.names, 20)
		got := fmt.Sprint(tariff.Model, " ", billed(t, book, tariff.Model, Usage{InputTokens: 1e6}, 20))
		if got != c.want || len(tariff.Unpublished()) > 0 || tariff.Priced() == (c.want == "unknown 0") {
			t.Errorf("%+v with %d own prices: %s, priced %v, want %s", c.names, len(c.own), got, tariff.Priced(), c.want)
		}
	}
}

func TestARequestCannotNameTheFreePrice(t *testing.T) {
	book := publishing(NewBook(nil), nil, ModelNames{Provider: FreeProvider, Requested: "llama"}, 20)
	if tariff := book.Tariff(nil, ModelNames{Provider: "openai", Requested: "free/llama"}, 20); tariff.Priced() {
		t.Errorf("%s has the price %+v", tariff.Model, tariff.Price())
	}
}

func TestOperatorReplacesIncludedPricesWithTheirVariants(t *testing.T) {
	list, names := catalogOf(10, perToken("a#batch", 5, 0), perToken("a", 10, 0)), ModelNames{Requested: "a"}
	batch := Usage{InputTokens: 1e6, Classes: Classes{ServiceTier: "batch"}}
	book := publishing(NewBook(nil), list, names, 20)
	for _, ms := range []int64{5, 20} { // also before the date of the list
		if got := billed(t, book, "a", batch, ms); got != 5*Unit {
			t.Errorf("at %d, the included batch costs %v", ms, got)
		}
	}
	own := perToken("*", 2, 0)
	own.EffectiveFrom = 30
	book = NewBook(append(slices.Clone(book.Prices()), own))
	for ms, want := range map[int64]Nano{29: 5, 30: 2} {
		if got := billed(t, book, "a", batch, ms); got != want*Unit {
			t.Errorf("at %d, a batch costs %v, want %d", ms, got, want)
		}
	}
	if got := book.Tariff(list, names, 30).MaxOutputTokens; got != 99 {
		t.Errorf("the largest output is %d, want that of the catalog", got)
	}
}

// Nodes with different tables agree: the later table wins, and nobody publishes twice.
func TestLaterListReplacesTheWholeSet(t *testing.T) {
	names, long := ModelNames{Requested: "a"}, Usage{InputTokens: 1e6}
	first := catalogOf(10, perToken("a#above-100", 6, 0), perToken("a", 3, 0))
	same, changed := catalogOf(20, perToken("a#above-100", 6, 0), perToken("a", 3, 0)), catalogOf(30, perToken("a", 3, 0))
	book := publishing(NewBook(nil), first, names, 40)
	if missing := book.Tariff(same, names, 40).Unpublished(); len(missing) > 0 {
		t.Errorf("equal amounts are published again: %+v", missing)
	}
	book = publishing(book, changed, names, 40)
	if before, after := billed(t, book, "a", long, 29), billed(t, book, "a", long, 30); before != 6*Unit || after != 3*Unit {
		t.Errorf("a long call costs %v and then %v, want 6 and 3", before, after)
	}
	for _, list := range []Catalog{first, same, changed} {
		if missing := book.Tariff(list, names, 40).Unpublished(); len(missing) > 0 {
			t.Errorf("%+v is published again", missing)
		}
	}
}

func TestIncludedPricesKeepTheCurrency(t *testing.T) {
	book := NewBook([]Price{{Model: "other", Currency: "EUR"}})
	tariff := book.Tariff(catalogOf(10, perToken("a", 1, 0)), ModelNames{Requested: "a"}, 20)
	if _, err := tariff.Bound(&Usage{}); len(tariff.Unpublished()) > 0 || err == nil || !strings.Contains(err.Error(), "in EUR") {
		t.Errorf("%+v, %v", tariff.Unpublished(), err)
	}
	if free := book.Tariff(nil, ModelNames{Provider: FreeProvider, Requested: "a"}, 20).Unpublished(); len(free) != 1 || free[0].Currency != "EUR" {
		t.Errorf("%+v", free)
	}
}

func TestKnownTariffDoesNotAllocate(t *testing.T) {
	list, names := catalogOf(10, perToken("a#cache-write", 5, 0), perToken("a", 4, 8)), ModelNames{Provider: "p", Requested: "a", Answered: "a-2026-01-01"}
	book := publishing(NewBook(nil), list, names, 20)
	allocations := testing.AllocsPerRun(10, func() {
		u := Usage{InputTokens: 100, OutputTokens: 100, Classes: Classes{CacheWriteTokens: 10}}
		tariff := book.Tariff(list, names, 20)
		bound, _ := tariff.Bound(&u)
		cost, _ := tariff.Cost(&u)
		if cost == 0 || tariff.OutputWithin(&u, bound) != 100 {
			t.Fatal(cost, bound)
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}

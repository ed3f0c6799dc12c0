package catalog

import (
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/rating"
)

func discount(model string) rating.Price {
	return rating.Price{Model: model, Currency: Currency, InputPerMillion: 2 * rating.Unit, OutputPerMillion: 8 * rating.Unit, EffectiveFrom: 5}
}

func TestAPriceInheritsOnlyWhatTheOperatorHasNotStated(t *testing.T) {
	const model = "claude-sonnet-4-5"
	now := time.Now().UnixMilli()
	tiered := discount(model)
	tiered.Tiers.Output = []rating.Tier{{Price: rating.Unit}}
	for name, c := range map[string]struct {
		stated    rating.Price
		stored    []rating.Price
		hasWrites bool
	}{
		"a plain price":        {discount(model), nil, true},
		"a price for a suffix": {discount(model), []rating.Price{discount("claude-*" + rating.CacheWrite)}, false},
		"a wider pattern":      {discount(model), []rating.Price{discount("*")}, true},
		"tiers":                {tiered, nil, false},
		"a repeated version":   {discount(model), []rating.Price{discount(model)}, false},
		"an unknown model":     {discount("acme-1"), nil, false},
	} {
		got := Included.Complete(rating.NewBook(c.stored), c.stated, now)
		hasWrites := slices.Contains(got.Inherited, "cache_write_per_million") && got.CacheWritePerMillion != nil
		if err := got.Validate(); err != nil || hasWrites != c.hasWrites || !c.stated.SameAmounts(new(got.Stated())) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

func TestAStatedPriceRepeatsWhateverItHasInherited(t *testing.T) {
	stated, book, now := discount("gpt-4o"), rating.NewBook(nil), time.Now().UnixMilli()
	stored := stated
	stored.CachedInputPerMillion = new(rating.Unit / 7) // by an earlier list
	if Included.Repeats(book, &stored, stated, now) {
		t.Error("the price repeats a part that the operator has stated before")
	}
	stored.Inherited = []string{"cached_input_per_million"}
	if !Included.Repeats(book, &stored, stated, now) {
		t.Error("the price differs in an inherited part")
	}
}

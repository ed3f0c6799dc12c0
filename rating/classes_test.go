package rating

import (
	"testing"

	"pgregory.net/rapid"
)

func classBook(models ...string) *Book {
	list := make([]Price, len(models))
	for i, m := range models {
		list[i] = Price{Model: m, Currency: "USD", InputPerMillion: Nano(i+1) * Unit}
	}
	return NewBook(list)
}

func TestSplitUsesTheMostSpecificPrice(t *testing.T) {
	book := classBook("m", "m#batch", "m#above-200000", "m#batch#above-200000", "m#cache-write", "pro-*", "pro-*#audio", "plain")
	for _, c := range []struct {
		event Event
		want  map[string]Usage // by model
	}{
		{Event{Model: "m", Usage: Usage{InputTokens: 5}}, map[string]Usage{"m": {InputTokens: 5}}},
		{Event{Model: "m", Usage: Usage{InputTokens: 200_000}}, map[string]Usage{"m": {InputTokens: 200_000}}},
		{Event{Model: "m", Usage: Usage{InputTokens: 2e6, Requests: 500}}, map[string]Usage{"m": {InputTokens: 2e6, Requests: 500}}},
		{Event{Model: "m", Usage: Usage{InputTokens: 2e6, Requests: 5}}, map[string]Usage{"m#above-200000": {InputTokens: 2e6, Requests: 5}}},
		{Event{Model: "m", Usage: Usage{InputTokens: 2e6}, InputTokensPerCall: 1}, map[string]Usage{"m": {InputTokens: 2e6}}},
		{Event{Model: "m", Usage: Usage{InputTokens: 200_001}}, map[string]Usage{"m#above-200000": {InputTokens: 200_001}}},
		{Event{Model: "m", Usage: Usage{InputTokens: 5, Classes: Classes{ServiceTier: "batch"}}}, map[string]Usage{"m#batch": {InputTokens: 5}}},
		{Event{Model: "m", Usage: Usage{InputTokens: 5, Classes: Classes{ServiceTier: "priority"}}}, map[string]Usage{"m": {InputTokens: 5}}},
		{Event{Model: "m", Usage: Usage{InputTokens: 300_000, Classes: Classes{ServiceTier: "batch"}}}, map[string]Usage{"m#batch#above-200000": {InputTokens: 300_000}}},
		{
			Event{Model: "m", Usage: Usage{InputTokens: 9, OutputTokens: 1, Requests: 1, Classes: Classes{CacheWriteTokens: 4, AudioInputTokens: 2}}},
			map[string]Usage{"m": {InputTokens: 5, OutputTokens: 1, Requests: 1}, "m#cache-write": {InputTokens: 4}},
		},
		{
			Event{Model: "pro-1", Usage: Usage{InputTokens: 9, OutputTokens: 8, Classes: Classes{AudioInputTokens: 2, AudioOutputTokens: 3}}},
			map[string]Usage{"pro-1": {InputTokens: 7, OutputTokens: 5}, "pro-1#audio": {InputTokens: 2, OutputTokens: 3}},
		},
		{Event{Model: "plain", Usage: Usage{InputTokens: 9, Classes: Classes{CacheWriteTokens: 4, ServiceTier: "batch"}}}, map[string]Usage{"plain": {InputTokens: 9}}},
	} {
		got := make(map[string]Usage)
		for _, p := range book.Split(&c.event) {
			got[p.Model] = p.Usage
		}
		if len(got) != len(c.want) {
			t.Errorf("%+v: %+v, want %+v", c.event, got, c.want)
		}
		for model, u := range c.want {
			if got[model] != u {
				t.Errorf("%+v: %s has %+v, want %+v", c.event, model, got[model], u)
			}
		}
	}
}

// No token is lost or counted twice, whatever prices there are.
func TestPartsAddUpToTheEvent(t *testing.T) {
	all := []string{"m", "*", "m#cache-write", "m*#audio", "m#batch", "m#above-10", "*#above-20", "m#batch#above-10#cache-write"}
	rapid.Check(t, func(t *rapid.T) {
		book := classBook(rapid.SliceOfDistinct(rapid.SampledFrom(all), rapid.ID).Draw(t, "prices")...)
		n := func(name string, most uint64) uint64 { return rapid.Uint64Range(0, most).Draw(t, name) }
		u := Usage{InputTokens: n("input", 50), OutputTokens: n("output", 50), Requests: 1}
		u.CachedInputTokens = n("cached", u.InputTokens)
		u.CacheWriteTokens = n("written", u.InputTokens-u.CachedInputTokens)
		u.AudioInputTokens = n("audio", u.InputTokens-u.CachedInputTokens-u.CacheWriteTokens)
		u.AudioOutputTokens = n("spoken", u.OutputTokens)
		u.ServiceTier = rapid.SampledFrom([]string{"", "batch"}).Draw(t, "tier")
		e := Event{EventID: "e", Model: "m", Usage: u}
		if err := u.Validate(); err != nil {
			t.Fatal(err)
		}
		var sum Usage
		ids := make(map[string]bool)
		for _, p := range book.Split(&e) {
			if err := p.Validate(); err != nil || ids[p.EventID] {
				t.Fatalf("%+v: %v", p, err)
			}
			ids[p.EventID] = true
			sum = sum.Plus(p.Usage)
		}
		u.Classes = (Classes{})
		if sum != u {
			t.Fatalf("%+v is divided into %+v", u, sum)
		}
	})
}

func TestDatedModelsHaveThePriceOfTheirModel(t *testing.T) {
	book := classBook("gpt-4o", "gpt-4o-2024-05-13", "claude-sonnet-4")
	for model, want := range map[string]string{
		"gpt-4o": "gpt-4o", "gpt-4o-2024-08-06": "gpt-4o", "gpt-4o-2024-05-13": "gpt-4o-2024-05-13", "gpt-4o-latest": "gpt-4o",
		"claude-sonnet-4-20250514": "claude-sonnet-4", "claude-sonnet-4@20250514": "claude-sonnet-4",
		"gpt-4o-mini": "", "gpt-4o-2024-08": "", "-2024-08-06": "", "gpt-4o-20x4-08-06": "",
	} {
		if p, _ := book.Of(model, 1); p.Model != want {
			t.Errorf("%s has the price of %q, want %q", model, p.Model, want)
		}
	}
}

func TestClassesAreValidated(t *testing.T) {
	for _, u := range []Usage{
		{InputTokens: 5, Classes: Classes{CacheWriteTokens: 6}},
		{InputTokens: 5, CachedInputTokens: 3, Classes: Classes{CacheWriteTokens: 3}},
		{OutputTokens: 1, Classes: Classes{AudioOutputTokens: 2}},
		{Classes: Classes{ServiceTier: "Batch"}},
		{Classes: Classes{ServiceTier: "a#b"}},
		{InputTokens: 5, Classes: Classes{CacheWriteTokens: 1 << 63, AudioInputTokens: 1 << 63}},
	} {
		if u.Validate() == nil {
			t.Errorf("%+v is valid", u)
		}
	}
}

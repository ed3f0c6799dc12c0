package rating

import (
	"slices"
	"strconv"
	"strings"
)

// Providers charge some tokens and calls by other prices: tokens written to a cache, audio, calls in a batch, long contexts. Each
// such price is published under the name of the model with a suffix, such as "claude-sonnet-4#cache-write". Usage for which no
// such price exists costs what the model costs.

// Classes are details of a call's usage that may have prices of their own. Their tokens are parts of the quantities in Usage.
type Classes struct {
	CacheWriteTokens  uint64 `json:"cache_write_tokens,omitempty"`  // input tokens written to a cache
	AudioInputTokens  uint64 `json:"audio_input_tokens,omitempty"`  // input tokens of audio
	AudioOutputTokens uint64 `json:"audio_output_tokens,omitempty"` // output tokens of audio
	// ServiceTier is how the provider processed the call, such as "batch" or "priority".
	ServiceTier string `json:"service_tier,omitempty"`
	Units
}

// The suffixes of models with prices for a part of the usage. A service tier is a suffix of its own, and AboveSuffix is followed
// by the number of input tokens above which the price applies to all of a call.
const (
	classMark   = "#"
	CacheWrite  = "#cache-write"
	Audio       = "#audio"
	AboveSuffix = "#above-"
)

const maxTierBytes = 32

func (c *Classes) validate(u *Usage) error {
	switch {
	case c.CacheWriteTokens > MaxQuantity || c.AudioInputTokens > MaxQuantity || c.CacheWriteTokens+c.AudioInputTokens+u.CachedInputTokens > u.InputTokens:
		return fieldError("cache_write_tokens", "must be at most input_tokens, with cached_input_tokens and audio_input_tokens")
	case c.AudioOutputTokens > MaxQuantity || c.AudioOutputTokens+u.ReasoningTokens > u.OutputTokens:
		return fieldError("audio_output_tokens", "must be at most output_tokens, with reasoning_tokens")
	case len(c.ServiceTier) > maxTierBytes || strings.Trim(c.ServiceTier, "abcdefghijklmnopqrstuvwxyz0123456789-_") != "":
		return fieldError("service_tier", "must have at most 32 small letters, digits, hyphens and underscores")
	}
	return c.Units.validate()
}

// Part is a part of an event with a price of its own.
type Part struct {
	Event
	Class string // suffix of the model; "" is the rest of the event
}

// Split divides an event by the prices that exist: the first part has all that no other price applies to. Each part is billed as
// an event of its own. With the same prices, the result is the same on every node.
func (b *Book) Split(e *Event) []Part {
	rest := Part{Event: *e}
	rest.Classes = Classes{}
	if !b.classes {
		return b.appendUnits([]Part{rest}, e, nil)
	}
	ms := int64(e.OccurredAt)
	variants := b.callVariants(e)
	parts := make([]Part, 1, 3)
	for _, c := range []struct {
		class string
		usage Usage
	}{
		{CacheWrite, Usage{InputTokens: e.CacheWriteTokens}},
		{Audio, Usage{InputTokens: e.AudioInputTokens, OutputTokens: e.AudioOutputTokens}},
	} {
		if c.usage == (Usage{}) {
			continue
		}
		if model, ok := b.variant(e.Model, variants, c.class, ms); ok {
			part := Part{Event: rest.Event, Class: c.class}
			part.EventID, part.Model, part.Usage = e.EventID+c.class, model, c.usage
			parts = append(parts, part)
			rest.InputTokens -= c.usage.InputTokens
			rest.OutputTokens -= c.usage.OutputTokens
		}
	}
	if model, ok := b.variant(e.Model, variants, "", ms); ok {
		rest.Model = model
	}
	parts[0] = rest
	return b.appendUnits(parts, e, variants)
}

// callVariants returns the suffixes that apply to a whole call, the most specific first.
func (b *Book) callVariants(e *Event) []string {
	above := []string{""}
	for _, n := range b.thresholds { // descending
		if e.InputTokens > n {
			above = slices.Insert(above, len(above)-1, AboveSuffix+strconv.FormatUint(n, 10))
		}
	}
	if e.ServiceTier == "" {
		return above
	}
	var all []string
	for _, a := range above {
		all = append(all, classMark+e.ServiceTier+a)
	}
	return append(all, above...)
}

// variant returns the name of a model with the first suffix that has a price of its own.
func (b *Book) variant(model string, variants []string, class string, ms int64) (string, bool) {
	bases := []string{model}
	if name, dated := undated(model); dated {
		bases = append(bases, name)
	}
	for _, v := range variants {
		for _, base := range bases {
			name := base + v + class
			if p, ok := b.At(name, ms); ok && v+class != "" && strings.HasSuffix(p.Model, v+class) && len(name) <= maxModelLen {
				return name, true
			}
		}
	}
	return "", false
}

// noteClasses finds the thresholds of long contexts in the patterns of prices.
func (b *Book) noteClasses() {
	for pattern := range b.versions {
		if !strings.Contains(pattern, classMark) {
			continue
		}
		b.classes = true
		_, rest, found := strings.Cut(pattern, AboveSuffix)
		digits, _, _ := strings.Cut(rest, classMark)
		if n, err := strconv.ParseUint(digits, 10, 64); found && err == nil && !slices.Contains(b.thresholds, n) {
			b.thresholds = append(b.thresholds, n)
		}
	}
	slices.Sort(b.thresholds)
	slices.Reverse(b.thresholds)
}

// Of returns the price of a model at an instant, like At. A model whose name ends with a date, such as gpt-4o-2024-08-06, has the
// price of the model without it, unless it has one of its own.
func (b *Book) Of(model string, ms int64) (Price, bool) {
	p, ok := b.At(model, ms)
	if name, dated := undated(model); !ok && dated {
		return b.At(name, ms)
	}
	return p, ok
}

// dateForms are the forms of dates at the end of models, with 0 for a digit.
var dateForms = []string{"-0000-00-00", "-00000000", "@00000000", "-latest"}

func undated(model string) (name string, dated bool) {
	for _, form := range dateForms {
		if len(model) > len(form) && sameForm(model[len(model)-len(form):], form) {
			return model[:len(model)-len(form)], true
		}
	}
	return model, false
}

func sameForm(s, form string) bool {
	for i := range len(form) {
		digit := s[i] >= '0' && s[i] <= '9'
		if form[i] == '0' && !digit || form[i] != '0' && s[i] != form[i] {
			return false
		}
	}
	return true
}

// PartClasses are the classes of parts that are billed as events of their own.
var PartClasses = []string{CacheWrite, Audio, Image, Second, Character, Search}

// HasClasses reports whether some prices are for classes of usage.
func (b *Book) HasClasses() bool { return b.classes }

// Meter returns the name of a part's meter in a charge.
func (p *Part) Meter(m Meter) Meter {
	if i := unitKind(p.Class); i >= 0 {
		return unitKinds[i].meter
	}
	return Meter(strings.ReplaceAll(strings.TrimPrefix(p.Class, classMark), "-", "_")) + "_" + m
}

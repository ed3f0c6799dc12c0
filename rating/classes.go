package rating

import (
	"cmp"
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
	CacheWriteHourTokens uint64 `json:"cache_write_1h_tokens,omitempty"` // the part of CacheWriteTokens that is kept for an hour
	ImageInputTokens     uint64 `json:"image_input_tokens,omitempty"`    // input tokens of images
	ImageOutputTokens    uint64 `json:"image_output_tokens,omitempty"`   // output tokens of images
}

// The suffixes of models with prices for a part of the usage. A service tier is a suffix of its own, and AboveSuffix is followed
// by the number of input tokens above which the price applies to all of a call. Their order is tier, length, class.
const (
	classMark      = "#"
	CacheWrite     = "#cache-write"
	CacheWriteHour = "#cache-write-1h"
	Audio          = "#audio"
	ImageTokens    = "#image-tokens"
	AboveSuffix    = "#above-"
)

// PartClasses are the classes of parts that are billed as events of their own.
var PartClasses = []string{CacheWrite, CacheWriteHour, Audio, ImageTokens, Image, Second, Character, Search}

const maxTierBytes = 32

func (c *Classes) validate(u *Usage) error {
	switch {
	case exceeds(u.InputTokens, u.CachedInputTokens, c.CacheWriteTokens, c.AudioInputTokens):
		return fieldError("cache_write_tokens", "must be at most input_tokens, with cached_input_tokens and audio_input_tokens")
	case exceeds(u.InputTokens, u.CachedInputTokens, c.CacheWriteTokens, c.AudioInputTokens, c.ImageInputTokens):
		return fieldError("image_input_tokens", "must be at most input_tokens, with the other parts of input_tokens")
	case c.CacheWriteHourTokens > c.CacheWriteTokens:
		return fieldError("cache_write_1h_tokens", "must be at most cache_write_tokens, which they are part of")
	case exceeds(u.OutputTokens, u.ReasoningTokens, c.AudioOutputTokens):
		return fieldError("audio_output_tokens", "must be at most output_tokens, with reasoning_tokens")
	case exceeds(u.OutputTokens, u.ReasoningTokens, c.AudioOutputTokens, c.ImageOutputTokens):
		return fieldError("image_output_tokens", "must be at most output_tokens, with the other parts of output_tokens")
	case len(c.ServiceTier) > maxTierBytes || strings.Trim(c.ServiceTier, "abcdefghijklmnopqrstuvwxyz0123456789-_") != "":
		return fieldError("service_tier", "must have at most 32 small letters, digits, hyphens and underscores")
	}
	return c.Units.validate()
}

// exceeds reports whether the sum of parts is more than a total. It cannot overflow.
func exceeds(total uint64, parts ...uint64) bool {
	for _, n := range parts {
		if n > total {
			return true
		}
		total -= n
	}
	return false
}

// Clamp lowers the parts of the input and of the output until they fit into their totals.
func (u *Usage) Clamp() {
	clamp(u.InputTokens, &u.CachedInputTokens, &u.CacheWriteTokens, &u.AudioInputTokens, &u.ImageInputTokens)
	clamp(u.CacheWriteTokens, &u.CacheWriteHourTokens)
	clamp(u.OutputTokens, &u.ReasoningTokens, &u.AudioOutputTokens, &u.ImageOutputTokens)
}

func clamp(total uint64, parts ...*uint64) {
	for _, n := range parts {
		*n = min(*n, total)
		total -= *n
	}
}

// Stem returns the name of a model without the suffixes of its prices.
func Stem(model string) string {
	if i := strings.Index(model, classMark); i > 0 {
		return model[:i]
	}
	return model
}

// HasClasses reports whether some prices are for classes of usage.
func (b *Book) HasClasses() bool { return len(b.suffixes) > 0 }

// variant is the price of a model for some calls, or for a class of their usage.
type variant struct {
	suffix string
	tier   string // "" is every tier
	above  uint64 // input tokens; 0 is every length
	class  string // "" is the usage that no class has taken

	model    string // under which the usage is billed
	price    Price
	ceilings ceilings
}

// parseSuffix reads what follows the name of a model, such as "#batch#above-200000#audio".
func parseSuffix(suffix string) (v variant, ok bool) {
	v.suffix = suffix
	if i := strings.LastIndex(suffix, classMark); slices.Contains(PartClasses, suffix[i:]) {
		suffix, v.class = suffix[:i], suffix[i:]
	}
	suffix, digits, found := strings.Cut(suffix, AboveSuffix)
	v.tier = strings.TrimPrefix(suffix, classMark)
	if !found {
		return v, true
	}
	var err error
	v.above, err = strconv.ParseUint(digits, 10, 64)
	return v, err == nil
}

// suffixesOf returns the suffixes of patterns. Those with a tier come first, and then those for longer contexts.
func suffixesOf(patterns map[string][]Price) (list []variant) {
	seen := make(map[string]bool)
	for pattern := range patterns {
		for i := range len(pattern) { // the name of a model may contain the mark, too
			if pattern[i] != classMark[0] || seen[pattern[i:]] {
				continue
			}
			seen[pattern[i:]] = true
			if v, ok := parseSuffix(pattern[i:]); ok && v.suffix != classMark && !strings.Contains(v.tier, classMark) {
				list = append(list, v)
			}
		}
	}
	slices.SortFunc(list, func(a, b variant) int {
		return cmp.Or(cmp.Compare(b.tier, a.tier), cmp.Compare(b.above, a.above), cmp.Compare(a.suffix, b.suffix))
	})
	return list
}

// reaches reports whether a call's input tokens exceed the threshold of the variant, if it has one.
func (v *variant) reaches(input uint64) bool { return v.above == 0 || input > v.above }

// Part is a part of an event with a price of its own.
type Part struct {
	Event
	Class string // suffix of the model; "" is the rest of the event
	Price *Price // of an event with a reported cost; nil is the price of the model
}

// Split divides an event by the prices that exist: the first part has all that no other price applies to. Each part is billed as
// an event of its own. With the same prices, the result is the same on every node.
//
// Units without a price get a part, too: unlike tokens, they count nowhere else, and a statement prices them as soon as it can.
func (b *Book) Split(e *Event) []Part {
	if e.Cost != (Cost{}) {
		return splitReported(e)
	}
	return b.Tariff(nil, ModelNames{Requested: e.Model}, int64(e.OccurredAt)).split(e)
}

func (t *Tariff) split(e *Event) []Part {
	if e.InputTokensPerCall > 0 {
		t = t.upTo(e.InputTokensPerCall)
	}
	var space [maxShares]usageShare
	shares := t.divide(space[:0], &e.Usage)
	parts := make([]Part, len(shares))
	for i, s := range shares {
		parts[i] = Part{Event: *e, Class: s.class}
		parts[i].EventID, parts[i].Usage = e.EventID+s.class, s.quantities.Usage()
		if s.variant != nil {
			parts[i].Model = s.variant.model
		} else if s.class != "" {
			parts[i].Model = strings.ToValidUTF8(e.Model[:min(len(e.Model), maxModelLen-len(s.class))], "") + s.class
		}
	}
	return parts
}

// Unsplit returns the model and the service tier of the call whose first part was billed under a name and a price pattern.
func Unsplit(billed, pattern string) (model, tier string) {
	for i := 1; i < len(billed); i++ {
		if billed[i] == classMark[0] && len(pattern) > len(billed)-i && strings.HasSuffix(pattern, billed[i:]) {
			v, _ := parseSuffix(billed[i:])
			return billed[:i], v.tier
		}
	}
	return billed, ""
}

// AddPart adds the tokens of a part to their class, but not to the totals.
func (c *Classes) AddPart(class string, u *Usage) {
	switch class {
	case CacheWrite:
		c.CacheWriteTokens += u.InputTokens
	case CacheWriteHour:
		c.CacheWriteTokens, c.CacheWriteHourTokens = c.CacheWriteTokens+u.InputTokens, u.InputTokens
	case Audio:
		c.AudioInputTokens, c.AudioOutputTokens = u.InputTokens, u.OutputTokens
	case ImageTokens:
		c.ImageInputTokens, c.ImageOutputTokens = u.InputTokens, u.OutputTokens
	}
}

// Meter returns the name of a part's meter in a charge.
func (p *Part) Meter(m Meter) Meter {
	if i := unitKind(p.Class); i >= 0 {
		return unitKinds[i].meter
	}
	return Meter(strings.ReplaceAll(strings.TrimPrefix(p.Class, classMark), "-", "_")) + "_" + m
}

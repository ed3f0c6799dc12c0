package rating

import (
	"cmp"
	"errors"
	"fmt"
)

// ErrInvalidPrice is the kind of every error of Price.Validate and
// Usage.Validate.
var ErrInvalidPrice = errors.New("invalid rating input")

// FieldError names an invalid field.
type FieldError struct {
	Field  string // JSON name
	Reason string // completes "<field> …"
}

func (e *FieldError) Error() string { return e.Field + " " + e.Reason }

// Unwrap makes errors.Is(err, ErrInvalidPrice) hold.
func (e *FieldError) Unwrap() error { return ErrInvalidPrice }

func fieldError(field, reason string) error { return &FieldError{Field: field, Reason: reason} }

// Price is one version of the price of a model. Token prices are for a million tokens.
type Price struct {
	// Model is a glob over the names of models ('*' any run of bytes, '?' one).
	Model    string `json:"model,omitempty"`
	Currency string `json:"currency"` // three capital letters, ISO 4217 style

	InputPerMillion  Nano `json:"input_per_million"`
	OutputPerMillion Nano `json:"output_per_million"`
	// CachedInputPerMillion defaults to InputPerMillion.
	CachedInputPerMillion *Nano `json:"cached_input_per_million,omitempty"`
	// ReasoningPerMillion defaults to OutputPerMillion.
	ReasoningPerMillion *Nano `json:"reasoning_per_million,omitempty"`
	PerRequest          Nano  `json:"per_request,omitempty"`

	// CacheWritePerMillion is for input tokens that are written to a cache, and defaults to InputPerMillion.
	// CacheWriteHourPerMillion is for those that are kept for an hour, and defaults to CacheWritePerMillion.
	CacheWritePerMillion     *Nano `json:"cache_write_per_million,omitempty"`
	CacheWriteHourPerMillion *Nano `json:"cache_write_1h_per_million,omitempty"`
	// PerSearch is for one web search. Without it, searches have no price.
	PerSearch *Nano `json:"per_search,omitempty"`
	// LongContext replaces the amounts of tokens for calls with a long input. The ranges are in ascending order.
	LongContext []ContextPrice `json:"long_context,omitempty"`

	// Tiers replace the flat price of the meters that they name.
	Tiers Tiers `json:"tiers,omitzero"`

	// ContextWindow and MaxOutputTokens bound the input and the output of one call; 0 is unknown. A hold needs them for a
	// request that states no bound.
	ContextWindow   uint64 `json:"context_window,omitempty"`
	MaxOutputTokens uint64 `json:"max_output_tokens,omitempty"`

	// Source names the list from which a node took an included price. It is empty for a price of the operator.
	Source string `json:"source,omitempty"`

	// Inherited has the JSON names of the fields that a node has derived from the included price.
	Inherited []string `json:"inherited,omitempty"`

	// EffectiveFrom is the time from which this version is in force.
	EffectiveFrom UnixMS `json:"effective_from,omitzero"`

	// Corrections are the former amounts of this version, the oldest first.
	Corrections []PriceCorrection `json:"corrections,omitempty"`

	until int64 `json:"-"` // of a part: when its price ends, in unix ms
}

const (
	// MaxPrice is the highest price of a million tokens or of a request.
	MaxPrice = 1_000_000 * Unit

	maxModelLen = 128
)

// Validate reports the first invalid field, as a *FieldError.
func (p Price) Validate() error {
	if err := validateModel(p.Model); err != nil {
		return err
	}
	if !validCurrency(p.Currency) {
		return fieldError("currency", "must be three capital letters, such as USD")
	}
	for _, amount := range []struct {
		field string
		n     *Nano
	}{
		{"input_per_million", &p.InputPerMillion},
		{"output_per_million", &p.OutputPerMillion},
		{"cached_input_per_million", p.CachedInputPerMillion},
		{"reasoning_per_million", p.ReasoningPerMillion},
		{"per_request", &p.PerRequest},
		{"cache_write_per_million", p.CacheWritePerMillion},
		{"cache_write_1h_per_million", p.CacheWriteHourPerMillion},
		{"per_search", p.PerSearch},
	} {
		if amount.n != nil && !validPrice(*amount.n) {
			return fieldError(amount.field, fmt.Sprintf("must be between 0 and %v", MaxPrice))
		}
	}
	if p.ContextWindow > MaxQuantity {
		return fieldError("context_window", fmt.Sprintf("must be at most %d", int64(MaxQuantity)))
	}
	if p.MaxOutputTokens > MaxQuantity {
		return fieldError("max_output_tokens", fmt.Sprintf("must be at most %d", int64(MaxQuantity)))
	}
	if p.EffectiveFrom < 0 || p.EffectiveFrom > maxInstant {
		return fieldError("effective_from", "must be between 1970 and 9999")
	}
	return cmp.Or(p.Tiers.validate(), p.validateParts())
}

// Included reports whether a node published the price from its catalog.
func (p Price) Included() bool { return p.Source != "" }

func validateModel(model string) error {
	if model == "" || len(model) > maxModelLen {
		return fieldError("model", fmt.Sprintf("must have 1 to %d bytes", maxModelLen))
	}
	for i := range len(model) {
		if model[i] < 0x20 || model[i] == 0x7f {
			return fieldError("model", "must not contain control characters")
		}
	}
	return nil
}

func validCurrency(s string) bool {
	if len(s) != 3 {
		return false
	}
	for i := range len(s) {
		if s[i] < 'A' || s[i] > 'Z' {
			return false
		}
	}
	return true
}

func validPrice(n Nano) bool { return 0 <= n && n <= MaxPrice }

// flat returns the price of a meter without tiers, and the quantity that it is for.
func (p *Price) flat(m Meter) (price Nano, per uint64) {
	switch m {
	case Input:
		return p.InputPerMillion, perMillion
	case CachedInput:
		if p.CachedInputPerMillion != nil {
			return *p.CachedInputPerMillion, perMillion
		}
		return p.InputPerMillion, perMillion
	case Output:
		return p.OutputPerMillion, perMillion
	case Reasoning:
		if p.ReasoningPerMillion != nil {
			return *p.ReasoningPerMillion, perMillion
		}
		return p.OutputPerMillion, perMillion
	}
	if p.PerRequest == 0 && CountsUnits(p.Model) {
		return p.InputPerMillion, perMillion
	}
	return p.PerRequest, 1
}

package rating

import (
	"fmt"
	"time"
)

// Meter is a quantity that has a price.
type Meter string

// The meters, as line items name them. Each token is billed under exactly one meter.
const (
	Input       Meter = "input"        // input tokens that were not in a cache
	CachedInput Meter = "cached_input" // input tokens from a cache
	Output      Meter = "output"       // output tokens without reasoning
	Reasoning   Meter = "reasoning"    // reasoning tokens
	Requests    Meter = "requests"     // calls
)

// meters in the order in which items are listed.
var meters = [...]Meter{Input, CachedInput, Output, Reasoning, Requests}

// MaxQuantity bounds each quantity of one event.
const MaxQuantity = 1_000_000_000_000

// Usage is what one call, or the sum of several calls, used. As in the responses of common model APIs, cached tokens are
// part of the input tokens, and reasoning tokens are part of the output tokens.
type Usage struct {
	InputTokens       uint64 `json:"input_tokens"`
	CachedInputTokens uint64 `json:"cached_input_tokens,omitempty"`
	OutputTokens      uint64 `json:"output_tokens"`
	ReasoningTokens   uint64 `json:"reasoning_tokens,omitempty"`
	Requests          uint64 `json:"requests,omitempty"`
	Classes
}

// Validate reports the first invalid quantity, as a *FieldError.
func (u Usage) Validate() error {
	for _, q := range []struct {
		field string
		n     uint64
	}{
		{"input_tokens", u.InputTokens},
		{"cached_input_tokens", u.CachedInputTokens},
		{"output_tokens", u.OutputTokens},
		{"reasoning_tokens", u.ReasoningTokens},
		{"requests", u.Requests},
	} {
		if q.n > MaxQuantity {
			return fieldError(q.field, fmt.Sprintf("must be at most %d", int64(MaxQuantity)))
		}
	}
	switch {
	case u.CachedInputTokens > u.InputTokens:
		return fieldError("cached_input_tokens", "must be at most input_tokens, which they are part of")
	case u.ReasoningTokens > u.OutputTokens:
		return fieldError("reasoning_tokens", "must be at most output_tokens, which they are part of")
	}
	return u.Classes.validate(&u)
}

// Plus returns the usage of both, without classes.
func (u Usage) Plus(o Usage) Usage {
	return Usage{
		InputTokens:       u.InputTokens + o.InputTokens,
		CachedInputTokens: u.CachedInputTokens + o.CachedInputTokens,
		OutputTokens:      u.OutputTokens + o.OutputTokens,
		ReasoningTokens:   u.ReasoningTokens + o.ReasoningTokens,
		Requests:          u.Requests + o.Requests,
	}
}

// Quantities are the quantities of a usage in the order in which claims and usage rows store them.
type Quantities [5]uint64

// Quantities returns the quantities of a usage.
func (u Usage) Quantities() Quantities {
	return Quantities{u.InputTokens, u.CachedInputTokens, u.OutputTokens, u.ReasoningTokens, u.Requests}
}

// Quantity returns the field of the i-th of the quantities.
func (u *Usage) Quantity(i int) *uint64 {
	return [...]*uint64{&u.InputTokens, &u.CachedInputTokens, &u.OutputTokens, &u.ReasoningTokens, &u.Requests}[i]
}

// Usage is the reverse of Usage.Quantities.
func (q Quantities) Usage() Usage {
	return Usage{InputTokens: q[0], CachedInputTokens: q[1], OutputTokens: q[2], ReasoningTokens: q[3], Requests: q[4]}
}

// of returns the quantity of a meter. A sum that is still incomplete may have more cached than input tokens, or more
// reasoning than output tokens; the difference then counts as 0.
func (u *Usage) of(m Meter) uint64 {
	switch m {
	case Input:
		return u.InputTokens - min(u.CachedInputTokens, u.InputTokens)
	case CachedInput:
		return u.CachedInputTokens
	case Output:
		return u.OutputTokens - min(u.ReasoningTokens, u.OutputTokens)
	case Reasoning:
		return u.ReasoningTokens
	default:
		return u.Requests
	}
}

// Event is a usage event: what one call of a model used. It counts once in the cluster, however often and at however many
// nodes it is reported under its ID.
type Event struct {
	EventID string `json:"event_id"`
	Agent   string `json:"agent"`
	Model   string `json:"model"`
	Usage
	// InputTokensPerCall is for the sum of an unknown number of calls. It keeps the prices for longer
	// contexts from applying, and is not stored.
	InputTokensPerCall uint64 `json:"input_tokens_per_call,omitempty"`
	OccurredAt         UnixMS `json:"occurred_at,omitzero"` // 0 = when it is first reported
	// Delay is how long the event has waited in a client. A node sets it from a header, and uses it
	// only to decide what a rate takes. It is neither stored nor part of the event's identity.
	Delay time.Duration `json:"-"`
	// Consume also takes the tokens, the requests and the price of the event from the limits of the agent, into debt if
	// necessary, since the call has already happened. Session is the session of the call, for limits and statements.
	Consume bool   `json:"consume,omitempty"`
	Session string `json:"session,omitempty"`
	// ConsumesOnlyMoney restricts Consume to limits of money. A node sets it from a header, and does not store it.
	ConsumesOnlyMoney bool `json:"-"`
	// Tag is a label of the caller's choice, such as a project, by which statements can group usage.
	Tag string `json:"tag,omitempty"`
	// Cost is billed instead of the price of the usage.
	Cost Cost `json:"cost,omitzero"`
}

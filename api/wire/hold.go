package wire

import (
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// EstimateAuto is the only value of HoldRequest.Estimate.
const EstimateAuto = "auto"

// Limits of holds.
const (
	DefaultHoldSeconds = 300
	MaxHoldSeconds     = 24 * 3600
)

// HoldRequest is the body of POST /v1/agents/{agent}/reservations. It has either Tokens, or Estimate with the values for the
// estimate.
type HoldRequest struct {
	Tokens *int64 `json:"tokens,omitempty"`
	// Amounts are taken from limits that do not count tokens. Money is held; requests stay consumed.
	Amounts *Amounts `json:"amounts,omitempty"`
	// Estimate is "auto": the node holds InputTokens and the output that it expects from earlier calls of the model, or
	// MaxTokens if there is little history.
	Estimate    string `json:"estimate,omitempty"`
	Model       string `json:"model,omitempty"`
	InputTokens int64  `json:"input_tokens,omitempty"`
	MaxTokens   int64  `json:"max_tokens,omitempty"`
	// TTLSeconds is the time until the hold expires; DefaultHoldSeconds if absent.
	TTLSeconds *int64 `json:"ttl_seconds,omitempty"`
	// OnExpiry is "estimate" (the tokens count as used) or "cancel" (they are returned); by default as the policy says.
	OnExpiry string `json:"on_expiry,omitempty"`
	// Policy and Session are as in ConsumeRequest.
	Policy  *InlinePolicy `json:"policy,omitempty"`
	Session string        `json:"session,omitempty"`
}

// HoldGranted is the response to a granted hold. Tokens is the held amount.
type HoldGranted struct {
	ID string `json:"id"`
	Decision
	ExpiresAt Time          `json:"expires_at"`
	OnExpiry  string        `json:"on_expiry"`
	Estimate  *HoldEstimate `json:"estimate,omitempty"`
}

// HoldEstimate describes the estimate of a hold.
type HoldEstimate struct {
	OutputTokens int64  `json:"output_tokens"` // of the tokens held
	Source       string `json:"source"`        // "agent", "tenant", or "max_tokens": there is little history
	Samples      int64  `json:"samples"`       // calls in the history
	// Coverage is the share of these calls whose output was within the estimate.
	Coverage *float64 `json:"coverage,omitempty"`
}

// Hold is a hold as one node sees it.
type Hold struct {
	ID        string `json:"id"`
	Agent     string `json:"agent"`
	State     string `json:"state"`    // open, settled, cancelled, expired
	Tokens    int64  `json:"tokens"`   // held
	Used      int64  `json:"used"`     // reported so far
	Charged   int64  `json:"charged"`  // counted as consumption
	Returned  int64  `json:"returned"` // of Tokens
	Overrun   int64  `json:"overrun"`  // charged beyond Tokens
	ExpiresAt Time   `json:"expires_at"`
	OnExpiry  string `json:"on_expiry"`
	Late      bool   `json:"late,omitempty"` // ended after its expiry
	// Money is absent if the agent has no limit of money.
	Money *HoldMoney `json:"money,omitempty"`
}

// HoldMoney has the amounts of Hold in money.
type HoldMoney struct {
	Held     Money `json:"held"`
	Used     Money `json:"used"`
	Charged  Money `json:"charged"`
	Returned Money `json:"returned"`
	Overrun  Money `json:"overrun"`
}

// HoldList answers GET /v1/agents/{agent}/reservations: the open holds, in the order in which they were opened.
type HoldList struct {
	Holds []Hold `json:"holds"`
	Next  string `json:"next,omitempty"`
}

// SettleRequest is the body of POST /v1/reservations/{id}/settle.
type SettleRequest struct {
	// Tokens is the total used so far, not since the last report. Without it, the input and output of Usage count, and with
	// Amounts alone the held tokens.
	Tokens *int64 `json:"tokens,omitempty"`
	// Amounts.Money is the total price of the call. Without it, the price of Usage counts, and without that the held money.
	Amounts *SettleAmounts `json:"amounts,omitempty"`
	// Final ends the hold; true if absent.
	Final *bool `json:"final,omitempty"`
	// TTLSeconds keeps the hold open for at least this long from now.
	TTLSeconds *int64 `json:"ttl_seconds,omitempty"`
	// Usage is billed together with the settlement, or neither takes effect.
	Usage *HoldUsage `json:"usage,omitempty"`
}

// SettleAmounts are used amounts of limits that count money or token classes.
type SettleAmounts struct {
	Money *Money `json:"money,omitempty"` // a decimal string
	TokenClasses
}

// HoldUsage is the usage event of a hold. Its agent is that of the hold. Without an EventID it has the ID of the hold.
type HoldUsage struct {
	EventID string `json:"event_id,omitempty"`
	Model   string `json:"model"`
	rating.Usage
	OccurredAt Time `json:"occurred_at,omitzero"`
	// Session and Tag are for statements.
	Session string `json:"session,omitempty"`
	Tag     string `json:"tag,omitempty"`
}

// SettleResponse is the response to a settlement.
type SettleResponse struct {
	Hold
	Repeated bool         `json:"repeated,omitempty"` // an identical settlement was made before; nothing changed
	Usage    *UsageResult `json:"usage,omitempty"`
}

// Expiry returns the value of on_expiry.
func Expiry(cancels bool) string {
	if cancels {
		return ratelimit.ExpiryCancel
	}
	return ratelimit.ExpiryEstimate
}

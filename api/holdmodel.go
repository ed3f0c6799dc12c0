package api

import (
	"cmp"
	"strings"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/ratelimit"
)

// maxCauseBytes bounds the texts of a model call that a denial repeats.
const maxCauseBytes = 1024

// maxHostBytes is the longest name in the DNS.
const maxHostBytes = 253

// readCall validates a body with a model call and copies the call to q.
func readCall(q *hold.Request, body *wire.HoldRequest) error {
	switch {
	case body.Tokens != nil, body.Estimate != "", body.Model != "", body.InputTokens != 0, body.MaxTokens != 0:
		return Invalid("call", "does not go with tokens, estimate, model, input_tokens and max_tokens")
	case body.Amounts != nil && (body.Amounts.Money != nil || body.Amounts.TokenClasses != wire.TokenClasses{}):
		return Invalid("amounts", "must have only requests with call, which sets the other amounts")
	}
	q.Call = body.Call
	return within("call", CheckModelCall(q.Call))
}

// CheckModelCall validates the description of a call of a model.
func CheckModelCall(c *wire.ModelCall) error {
	for _, n := range [...]struct {
		field       string
		value, most int64
	}{
		{"input_tokens", c.InputTokens, MaxTokens},
		{"max_input_tokens", c.MaxInputTokens, MaxTokens},
		{"max_output_tokens", c.MaxOutputTokens, MaxTokens},
		{"min_output_tokens", c.MinOutputTokens, MaxTokens},
		{"default_output_tokens", c.DefaultOutputTokens, MaxTokens},
		{"choices", c.Choices, ratelimit.MaxChoices},
		{"requests", c.Requests, ratelimit.MaxChoices},
		{"images", c.Images, MaxTokens},
		{"seconds", c.Seconds, MaxTokens},
		{"characters", c.Characters, MaxTokens},
		{"searches", c.Searches, MaxTokens},
	} {
		if n.value < 0 || n.value > n.most {
			return Invalid(n.field, "must be between 0 and %d", n.most)
		}
	}
	if c.MaxMoney < 0 || c.MaxMoney > ratelimit.WholeQuantity(maxHoldMoney) {
		return Invalid("max_money", "must be between 0 and %d", maxHoldMoney)
	}
	if c.Route != "" && c.Route != ratelimit.RouteUnknown && c.Route != ratelimit.RouteStorage {
		return Invalid("route", "must be %s or %s", ratelimit.RouteUnknown, ratelimit.RouteStorage)
	}
	if c.Route == ratelimit.RouteStorage && (c.Model != "" || !c.NoOutput) {
		return Invalid("route", "%s needs no_output, and does not go with a model", c.Route)
	}
	return cmp.Or(
		checkReaches(c.Reaches),
		checkPrefix("model", c.Model, MaxNameBytes), checkPrefix("provider", c.Provider, MaxNameBytes),
		checkPrefix("host", c.Host, maxHostBytes), checkPrefix("service_tier", c.ServiceTier, MaxNameBytes),
		checkPrefix("unbounded", c.Unbounded, maxCauseBytes), checkPrefix("unmetered", c.Unmetered, maxCauseBytes),
	)
}

func checkReaches(list string) error {
	for i, model := range strings.Fields(list) {
		if i == ratelimit.MaxReached {
			return Invalid("reaches", "must name at most %d further models", ratelimit.MaxReached)
		}
		if err := checkPrefix("reaches", model, MaxNameBytes); err != nil {
			return err
		}
	}
	return nil
}

// CheckLabels validates the session and the tag of a call. Each may be empty.
func CheckLabels(session, tag string) error { return checkLabels(session, tag) }

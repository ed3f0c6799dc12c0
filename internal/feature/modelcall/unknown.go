package modelcall

import (
	"cmp"

	"github.com/openclaw/clawd/internal/catalog"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// This file has the assumptions for calls to routes that their caller does not know.

// AssumedSeconds is the length of a video or a recording that neither the request nor the answer states.
const AssumedSeconds = 10

// NeedsNoModel reports whether a call lacks a model, and may be priced as catalog.UnknownRoute. At a provider that the price list does
// not know, nothing supports that assumption.
func NeedsNoModel(c *ratelimit.ModelCall) bool {
	return c.Route == ratelimit.RouteUnknown && c.Model == "" && catalog.Included.Knows(cmp.Or(c.Host, c.Provider))
}

// WithoutModel returns the description of such a call for its hold. Most of them generate nothing, and their bodies are no prompts.
func WithoutModel(c ratelimit.ModelCall) *ratelimit.ModelCall {
	c.Model = catalog.UnknownRoute
	c.NoOutput = c.MaxOutputTokens == 0
	c.InputTokens = min(c.InputTokens, addedInput)
	c.MaxInputTokens = c.InputTokens
	c.StoredInput = false
	return &c
}

// LacksUnits reports whether a model is priced by units that a usage does not state.
func LacksUnits(t *rating.Tariff, u *rating.Usage) bool {
	return u.Images+u.Seconds+u.Characters == 0 && t.Unit() != ""
}

// CompleteUnknown applies the assumptions to the usage of a settlement. assumes reports that a limit has unknown_cost=assume.
func CompleteUnknown(st *hold.Settlement, t *rating.Tariff, assumes bool) {
	u := &st.Usage.Usage
	switch {
	case t.Model == catalog.UnknownRoute:
		if st.Tools.Other > 0 && u.OutputTokens == 0 { // Nothing shows that a model has read the body.
			*u = rating.Usage{Requests: 1}
		}
		st.Tools.Other = 0 // The price includes the fee.
		st.Estimated = true
	case assumes && LacksUnits(t, u):
		assumeUnits(t, u)
		st.Estimated = true
	}
}

// assumeUnits gives a usage the units of a usual call.
func assumeUnits(t *rating.Tariff, u *rating.Usage) {
	const charactersPerToken = 4
	switch t.Unit() {
	case rating.Second:
		u.Seconds = AssumedSeconds
	case rating.Image:
		u.Images = 1
	case rating.Character:
		u.Characters = max(u.InputTokens, 1) * charactersPerToken
	}
}

package pricing

import (
	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/catalog"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/modelcall"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// applyProviderUsage replaces the counts of a settlement with what the node reads in the provider's own usage. Repeating it changes
// nothing.
func applyProviderUsage(st *hold.Settlement, facts *catalog.Facts) error {
	if st.ProviderUsage == nil {
		return nil
	}
	e, tally := st.Usage, modelcall.ReadProviderUsage(st.ProviderUsage)
	usage := tally.Correct(e.Usage, st.PartialUsage)
	tokens := usage.InputTokens + usage.OutputTokens
	switch {
	case tokens == 0 && usage.Units == rating.Units{}:
		return api.Invalid("provider_usage", "states no tokens in a form that the node knows: add input_tokens and output_tokens to usage")
	case tokens > ratelimit.MaxTokens:
		return api.Invalid("provider_usage", "states more than %d tokens", int64(ratelimit.MaxTokens))
	}
	st.ProviderUsage = nil
	e.Usage = usage
	if facts.StatesCost && e.Cost == (rating.Cost{}) {
		e.Cost = tally.Cost.Total()
	}
	tally.Tools.Raise(&modelcall.ToolCount{ToolUse: st.Tools})
	st.Tools = tally.Tools.ToolUse
	if tally.Usage.Images > 0 { // An SDK does not read pages, and has taken the answer for one without usage.
		st.Estimated = false
		st.Tools.Other = 0
	}
	if tally.Stated {
		st.Estimated = st.PartialUsage
		st.Used = int64(tokens) * ratelimit.Token
		st.Classes = hold.ClassesOf(&usage)
	}
	return nil
}

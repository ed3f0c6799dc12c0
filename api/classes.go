package api

import (
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// readClasses validates the token classes of a body against its tokens. It returns these, or the sum of the classes if the body
// has none.
func readClasses(in wire.TokenClasses, tokens *int64) (c ratelimit.Classes, total *int64, err error) {
	if in == (wire.TokenClasses{}) {
		return c, tokens, nil
	}
	for _, f := range [...]struct {
		name string
		n    int64
	}{{"input_tokens", in.InputTokens}, {"cached_input_tokens", in.CachedInputTokens}, {"output_tokens", in.OutputTokens}} {
		if f.n < 0 || f.n > MaxTokens {
			return c, nil, Invalid("amounts."+f.name, "must be a whole number from 0 to %d", int64(MaxTokens))
		}
	}
	c = ratelimit.Classes{
		Input: in.InputTokens * ratelimit.Token, Cached: in.CachedInputTokens * ratelimit.Token, Output: in.OutputTokens * ratelimit.Token,
	}
	if tokens == nil {
		tokens = new(in.InputTokens + in.OutputTokens)
	}
	return c, tokens, checkClasses(c, *tokens)
}

// checkClasses returns an error unless the classes are parts of the given number of whole tokens.
func checkClasses(c ratelimit.Classes, tokens int64) error {
	switch sum := (c.Input + c.Output) / ratelimit.Token; {
	case c.Cached > c.Input:
		return Invalid("amounts.cached_input_tokens", "must be at most input_tokens, which they are part of")
	case sum > MaxTokens:
		return Invalid("amounts.output_tokens", "must be at most %d, with input_tokens", int64(MaxTokens))
	case tokens < sum:
		return Invalid("tokens", "must be at least the %d input and output tokens in amounts, or left out", sum)
	}
	return nil
}

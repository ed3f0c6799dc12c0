package sidecar

import (
	"context"
	"math/bits"
	"strconv"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/format/jsonlex"
)

// leastThinking is the smallest budget for thinking that Anthropic accepts.
const leastThinking = 1024

// thinkingBudget is the budget for thinking in a request. It is zero unless the sidecar may lower it.
type thinkingBudget struct {
	place  edit
	tokens int64
}

// tryWithThinking is try, and gives up the budget for thinking if nothing else makes the call fit. The maximum output must
// exceed that budget. Another budget makes the provider drop the cached messages, so the sidecar changes it last.
func (s *Server) tryWithThinking(ctx context.Context, h *Hold, q *request, count inputCounter) (thinkingBudget, *Denial, error) {
	const least = leastThinking + usefulOutput
	d, err := s.try(ctx, h, count)
	lacksMoney := d != nil && (d.Cause == wire.CauseBudget || d.Cause == wire.CauseTooLarge)
	if !lacksMoney || h.Call.MinOutputTokens <= least {
		return thinkingBudget{}, d, err
	}
	place, budget := findThinkingBudget(q.body)
	if budget+1 != h.Call.MinOutputTokens {
		return thinkingBudget{}, d, err
	}
	h.Call.MinOutputTokens = least
	d, err = s.try(ctx, h, nil)
	return thinkingBudget{place, budget}, d, err
}

// lowered returns the edit that fits the budget below a maximum output. It takes a power of two, so that
// the budget changes in few steps. The edit has no text if the budget stays.
func (b thinkingBudget) lowered(maxOutput int64) edit {
	if maxOutput > 0 && maxOutput <= b.tokens {
		powerOfTwo := int64(1) << (bits.Len64(uint64(maxOutput-usefulOutput)) - 1)
		b.place.text = strconv.FormatInt(max(powerOfTwo, leastThinking), 10)
	}
	return b.place
}

// findThinkingBudget returns the place and the value of the budget in a request to Anthropic or Bedrock. The value is 0 unless the
// request has exactly one.
func findThinkingBudget(body []byte) (place edit, budget int64) {
	s := jsonlex.Scanner{Data: body}
	found := 0
	readBudget := func(name []byte) {
		if string(name) == "budget_tokens" {
			place.at = s.At
			n, _ := s.Count(maxOutput)
			place.end, budget = s.At, int64(n)
			found++
		}
	}
	readThinking := func(name []byte) {
		if string(name) == "thinking" || string(name) == "reasoning_config" {
			s.Object(readBudget)
		}
	}
	s.Object(func(name []byte) {
		if string(name) == "additionalModelRequestFields" {
			s.Object(readThinking)
		} else {
			readThinking(name)
		}
	})
	if found != 1 {
		return edit{}, 0
	}
	return place, budget
}

package sidecar

import (
	"cmp"
	"context"
	"errors"

	"github.com/openclaw/clawd/api"
)

// inputCounter asks the provider for the number of input tokens of a call. It returns false if the provider does not tell.
type inputCounter func(ctx context.Context) (tokens int64, ok bool)

// acquire opens the hold of a call, or returns why the call may not take place. count may be nil.
func (s *Server) acquire(ctx context.Context, h *Hold, _ inputCounter) (*Denial, error) {
	if c := h.Call; c != nil {
		c.DefaultOutputTokens = int64(s.opts.DefaultOutput)
		h.Tokens = min(max(c.InputTokens+c.Output(cmp.Or(c.MaxOutputTokens, c.DefaultOutputTokens)), 1), api.MaxTokens)
		h.Money = 1
	}
	denial, err := s.opts.Limiter.Hold(ctx, h)
	if field, ok := errors.AsType[*api.FieldError](err); ok && field.Field == "tokens" {
		return &Denial{Message: "the call may use more than " + h.Agent + " can ever have: " + field.Error()}, nil
	}
	return denial, err
}

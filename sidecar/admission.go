package sidecar

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/feature/modelcall"
	"github.com/openclaw/clawd/ratelimit"
)

const (
	// defaultMaxDelay is the default of Settings.MaxDelay.
	defaultMaxDelay = 5 * time.Second
	// holdsTimeout is how long a call waits for open holds under a strict limit, most of which returns when a model has answered.
	// Proxies close a silent connection after a minute.
	holdsTimeout = 50 * time.Second
	// usefulOutput is the lowest maximum output that the sidecar puts into a request. A shorter answer is mostly cut off.
	usefulOutput = 256
)

// inputCounter asks the provider for the number of input tokens of a call. It returns false if the provider does not tell.
type inputCounter func(ctx context.Context) (tokens int64, ok bool)

// acquire opens the hold of a call that cannot be adapted, or returns why the call may not take place.
func (s *Server) acquire(ctx context.Context, h *Hold) (*Denial, error) {
	d, err := s.try(ctx, h, nil)
	return s.conclude(ctx, h, d, err)
}

// conclude follows the last try. If the limits have refused the call, it asks once more, and only that
// refusal counts. A call that needs three tries and then passes is therefore no denial.
func (s *Server) conclude(ctx context.Context, h *Hold, d *Denial, err error) (*Denial, error) {
	isRefused := d != nil && d.Cause != "" || errors.Is(err, api.ErrForbidden)
	if !isRefused || ctx.Err() != nil {
		return d, err
	}
	h.IsTentative = false
	return s.ask(ctx, h)
}

// try opens the hold of a call, or returns a denial that has not counted yet. If the upper bound of the call does not fit into a
// strict limit, it tries the provider's count of the input, then a lower maximum output, and waits while only open holds are in the
// way. count may be nil.
func (s *Server) try(ctx context.Context, h *Hold, count inputCounter) (*Denial, error) {
	h.IsTentative = true
	if err := api.CheckLabels(h.Session, h.Tag); err != nil {
		return nil, err
	}
	c := h.Call
	if c != nil {
		if err := s.completeCall(h); err != nil {
			return nil, err
		}
	}
	if c == nil || count == nil || !gainsFromCount(c) {
		d, err := s.ask(ctx, h)
		return s.await(ctx, h, d, err)
	}
	least := c.MinOutputTokens
	c.MinOutputTokens = 0
	if least > 0 && c.MaxOutputTokens > 0 { // without the count, only a generous maximum gives way
		c.MinOutputTokens = max(least, modelcall.AmpleOutput)
	}
	d, err := s.ask(ctx, h)
	c.MinOutputTokens = least
	if d == nil || !d.Strict || d.Cause == wire.CauseStopped || d.Cause == wire.CauseUnpriced || d.Cause == wire.CauseUnbounded && c.Unbounded != "" {
		return s.await(ctx, h, d, err)
	}
	n, counted := count(ctx)
	if counted = counted && n > 0 && n < api.MaxTokens/2; counted {
		most := n + n/50 + 32 // providers call their count an estimate
		if !c.StoredInput {
			most = min(most, max(c.MaxInputTokens, n))
		}
		c.InputTokens = n
		c.MaxInputTokens = most
		c.StoredInput = c.StoredInput && providerAddsRuns(c)
	}
	if counted || least > 0 {
		d, err = s.ask(ctx, h)
	}
	return s.await(ctx, h, d, err)
}

// providerAddsRuns reports whether the provider may search or run the model again. Its counter leaves out that work.
func providerAddsRuns(c *ratelimit.ModelCall) bool { return c.Requests > 1 || c.Searches > 0 }

// gainsFromCount reports whether the count of the input can lower the hold of a call. The count gives no bound if the provider adds
// runs, but a call without any bound holds an allowance, which starts from the input of the request.
func gainsFromCount(c *ratelimit.ModelCall) bool { return !providerAddsRuns(c) || c.Unbounded != "" }

// completeCall adds the settings to the description of a model call, and estimates its tokens for the time without a node.
func (s *Server) completeCall(h *Hold) error {
	c := h.Call
	if c.Model != "" && api.CheckAgent("model", c.Model) != nil { // both kinds of names have the same rules
		c.Model, c.Unmetered = "", "the name of the model is too long or has control characters: correct it"
	}
	if api.CheckAgent("service_tier", c.ServiceTier) != nil {
		c.ServiceTier = ""
	}
	c.DefaultOutputTokens = int64(s.opts.DefaultOutput)
	if c.MinOutputTokens > 0 && s.opts.LowerOutput {
		c.MinOutputTokens = max(c.MinOutputTokens, usefulOutput)
	} else {
		c.MinOutputTokens = 0
	}
	h.Tokens = min(max(c.InputTokens+c.Output(cmp.Or(c.MaxOutputTokens, c.DefaultOutputTokens)), 1), api.MaxTokens)
	return api.CheckModelCall(c)
}

// ask asks the limiter once.
func (s *Server) ask(ctx context.Context, h *Hold) (*Denial, error) {
	d, err := s.holdInTurn(ctx, h)
	if field, ok := errors.AsType[*api.FieldError](err); ok && field.Field == "tokens" {
		message := "the call may use more than " + h.Agent + " can ever have: " + field.Error()
		return &Denial{Message: message, Cause: wire.CauseTooLarge}, nil
	}
	return d, err
}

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

// The sidecar has no admission of its own: the Limiter lets a call wait, decides, and counts it once.
// Nearly all calls pass the first question, which is tentative. If a call does not, the sidecar may
// adapt it, for example with a lower maximum output. It then asks one last time, with its patience,
// and the program gets that answer.

const (
	// defaultMaxDelay is the default of Settings.MaxDelay.
	defaultMaxDelay = 5 * time.Second
	// usefulOutput is the lowest maximum output that the sidecar puts into a request. A shorter answer is mostly cut off.
	usefulOutput = 256
)

// inputCounter asks the provider for the number of input tokens of a call. It returns false if the provider does not tell.
type inputCounter func(ctx context.Context) (tokens int64, ok bool)

// acquire opens the hold of a call that cannot be adapted, or returns why the call may not take place.
func (s *Server) acquire(ctx context.Context, h *Hold) (*Denial, error) {
	return s.decide(ctx, h, func() (*Denial, error) { return s.try(ctx, h, nil) })
}

// decide opens the hold of a call and gets its turn in a pool, or returns why the call may not take
// place. try has the tentative questions.
func (s *Server) decide(ctx context.Context, h *Hold, try func() (*Denial, error)) (d *Denial, err error) {
	if err := s.complete(h); err != nil {
		return nil, err
	}
	if d, err := s.takeTurnFirst(ctx, h); d != nil || err != nil {
		return d, err
	}
	h.IsTentative = true
	d, err = try()
	h.IsTentative = false
	if d != nil || err != nil {
		h.TurnCounts = h.turn.giveBack(ctx)
		h.turn = nil
		if d, err = s.askFinally(ctx, h, d, err); d != nil || err != nil {
			return d, err
		}
	}
	return s.beginTurn(ctx, h)
}

// askFinally follows a tentative refusal, which is d or err.
func (s *Server) askFinally(ctx context.Context, h *Hold, d *Denial, err error) (*Denial, error) {
	isUncounted := d != nil && d.Cause != "" || errors.Is(err, ratelimit.ErrModelNotAllowed)
	if !isUncounted || ctx.Err() != nil {
		return d, err
	}
	delay := cmp.Or(s.opts.MaxDelay, defaultMaxDelay)
	if d == nil || !d.MayPassBefore(time.Now().Add(delay)) {
		return s.ask(ctx, h)
	}
	if !s.waitingMemory.enter(h) {
		h.Patience = time.Millisecond // Without any patience, the call would overtake those that wait.
		return s.ask(ctx, h)
	}
	defer s.waitingMemory.leave(h)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.stopping, cancel)()
	h.Patience, h.WaitsForCalls = delay, true
	last, err := s.ask(ctx, h)
	if err != nil && ctx.Err() != nil { // The program has left or the sidecar stops, and the denial stands.
		return d, nil
	}
	return last, err
}

// try asks for the hold of a call. If the upper bound of the call does not fit into a strict limit,
// it tries the provider's count of the input, and then a lower maximum output. count may be nil.
func (s *Server) try(ctx context.Context, h *Hold, count inputCounter) (*Denial, error) {
	c := h.Call
	if c == nil || count == nil || !gainsFromCount(c) {
		return s.ask(ctx, h)
	}
	least := c.MinOutputTokens
	c.MinOutputTokens = 0
	if least > 0 && c.MaxOutputTokens > 0 { // without the count, only a generous maximum gives way
		c.MinOutputTokens = max(least, modelcall.AmpleOutput)
	}
	d, err := s.ask(ctx, h)
	c.MinOutputTokens = least
	if d == nil || !d.Strict || d.Cause == wire.CauseStopped || d.Cause == wire.CauseUnpriced || d.Cause == wire.CauseUnbounded && c.Unbounded != "" {
		return d, err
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
		return s.ask(ctx, h)
	}
	return d, nil
}

// providerAddsRuns reports whether the provider may search or run the model again. Its counter leaves out that work.
func providerAddsRuns(c *ratelimit.ModelCall) bool { return c.Requests > 1 || c.Searches > 0 }

// gainsFromCount reports whether the count of the input can lower the hold of a call. The count gives no bound if the provider adds
// runs, but a call without any bound holds an allowance, which starts from the input of the request.
func gainsFromCount(c *ratelimit.ModelCall) bool { return !providerAddsRuns(c) || c.Unbounded != "" }

// complete validates a hold. It adds the settings to the description of a model call, and estimates
// its tokens for the time without a node.
func (s *Server) complete(h *Hold) error {
	c := h.Call
	if err := api.CheckLabels(h.Session, h.Tag); err != nil || c == nil {
		return err
	}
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
	d, err := s.opts.Limiter.Hold(ctx, h)
	if field, ok := errors.AsType[*api.FieldError](err); ok && field.Field == "tokens" {
		message := "the call may use more than " + h.Agent + " can ever have: " + field.Error()
		return &Denial{Message: message, Cause: wire.CauseTooLarge}, nil
	}
	return d, err
}

package api_test

import (
	"context"
	"fmt"
	"strings"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/ratelimit"
)

// noon is when all holds of the double expire.
const noon = wire.Time(1_769_860_800_000)

// OpenHold grants up to two at a time. It knows no answer of a model, and expects half.
func (d *double) OpenHold(_ context.Context, q *hold.Request, once *api.Once) (api.HoldDecision, error) {
	leave, err := d.enter(true)
	defer leave()
	if err != nil {
		return api.HoldDecision{}, err
	}
	out := api.HoldDecision{ExpiresAt: noon, OnExpiry: "estimate"}
	if q.OnExpiry != "" {
		out.OnExpiry = q.OnExpiry
	}
	if q.Model != "" {
		half := 0.5
		out.Estimate = &wire.HoldEstimate{OutputTokens: q.MaxOutput / 2 / ratelimit.Token, Source: "agent", Samples: 30, Coverage: &half}
		q.Tokens = q.Input + q.MaxOutput/2
	}
	out.Tokens = q.Tokens / ratelimit.Token
	dec, key, err := d.decide(&q.Request)
	if err != nil {
		return out, err
	}
	out.Decision = dec
	if len(d.holds) >= 2 {
		out.Allowed, out.Open, out.RetryAfter = false, 2, 1
	}
	if out.Allowed {
		d.consumed[key] += out.Tokens
		out.ID = fmt.Sprint("h", len(d.holds)+1)
		d.holds[out.ID] = &wire.Hold{
			ID: out.ID, Agent: strings.Clone(q.Agent), State: "open", Tokens: out.Tokens, Charged: out.Tokens, ExpiresAt: noon, OnExpiry: out.OnExpiry,
		}
	}
	if out.Allowed && once != nil {
		d.keepOnce(once, once.Held(&out))
	}
	return out, nil
}

func (d *double) held(id string) (*wire.Hold, error) {
	if h := d.holds[id]; h != nil {
		return h, nil
	}
	return nil, fmt.Errorf("%w: hold %q", api.ErrNotFound, id)
}

func (d *double) SettleHold(_ context.Context, id string, s *hold.Settlement, _ bool) (wire.SettleResponse, error) {
	leave, err := d.enter(true)
	defer leave()
	if err != nil {
		return wire.SettleResponse{}, err
	}
	h, err := d.held(id)
	used := s.Used / ratelimit.Token
	switch {
	case err != nil:
		return wire.SettleResponse{}, err
	case h.State == "settled" && h.Used == used:
		return wire.SettleResponse{Hold: *h, Repeated: true}, nil
	case h.State != "open":
		return wire.SettleResponse{}, fmt.Errorf("%w: it is %s", api.ErrConflict, h.State)
	}
	h.Used = used
	if s.Final {
		h.State, h.Charged, h.Returned, h.Overrun = "settled", used, max(0, h.Tokens-used), max(0, used-h.Tokens)
	}
	out := wire.SettleResponse{Hold: *h}
	if s.Usage != nil {
		out.Usage = &wire.UsageResult{EventID: h.ID, Items: []wire.Item{}}
	}
	return out, nil
}

func (d *double) CancelHold(_ context.Context, _, id string) (wire.Hold, error) {
	leave, err := d.enter(true)
	defer leave()
	if err != nil {
		return wire.Hold{}, err
	}
	h, err := d.held(id)
	if err != nil {
		return wire.Hold{}, err
	}
	h.State, h.Charged, h.Returned = "cancelled", h.Used, h.Tokens-h.Used
	return *h, nil
}

func (d *double) GetHold(_ context.Context, _, id string) (wire.Hold, error) {
	leave, err := d.enter(false)
	defer leave()
	if err != nil {
		return wire.Hold{}, err
	}
	h, err := d.held(id)
	if err != nil {
		return wire.Hold{}, err
	}
	return *h, nil
}

func (d *double) ListHolds(_ context.Context, p api.Page, agent string) (list []wire.Hold, more bool, err error) {
	leave, err := d.enter(false)
	defer leave()
	names, more := pageOf(keysOf(d.holds), p)
	for _, n := range names {
		if h := d.holds[n]; h.Agent == agent && h.State == "open" {
			list = append(list, *h)
		}
	}
	return list, more, err
}

func (d *double) EndHold(id string, s *hold.Settlement) (flush uint64, err error) {
	_, err = d.SettleHold(context.Background(), id, s, true)
	return 0, err
}

func (d *double) RequestFlush(uint64) {}

func (d *double) AwaitFlush(context.Context, uint64) error { return nil }

// Admit lets no call wait, but refuses to block as a node does.
func (d *double) Admit(ctx context.Context, c *api.Call) (err error) {
	switch {
	case c.Hold != nil:
		c.Answer, err = d.OpenHold(ctx, c.Hold, c.Once)
	case c.Request != nil:
		c.Answer.Decision, err = d.Consume(ctx, c.Request, c.Once)
	default:
		c.Binding, err = d.ConsumeBatch(ctx, c.Batch, c.Atomic, c.Once, c.Decisions)
	}
	wouldWait := err == nil && c.Patience > 0 && !c.Answer.Allowed
	if wouldWait && c.Blocking != api.MayBlock {
		return api.ErrWouldBlock
	}
	return err
}

func (d *double) End(ctx context.Context, e *api.Ending) (err error) {
	if e.Cancels {
		e.Answer.Hold, err = d.CancelHold(ctx, e.Settlement.Tenant, e.ID)
	} else {
		e.Answer, err = d.SettleHold(ctx, e.ID, e.Settlement, false)
	}
	return err
}

func (d *double) FindHold(ctx context.Context, tenant, id string, _ api.Blocking) (wire.Hold, error) {
	return d.GetHold(ctx, tenant, id)
}

func (d *double) WithdrawHold(*api.Once) error { return nil }

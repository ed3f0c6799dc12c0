package client

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

// The types of package wire, under the names that callers use.
type (
	HoldRequest  = wire.HoldRequest
	HoldEstimate = wire.HoldEstimate
	Hold         = wire.Hold
	HoldList     = wire.HoldList
	HoldUsage    = wire.HoldUsage
	HoldMoney    = wire.HoldMoney
	Settlement   = wire.SettleRequest
	Settled      = wire.SettleResponse
	// ModelCall describes a call of a model, and HeldCall is how the node has priced it.
	ModelCall = wire.ModelCall
	HeldCall  = wire.HeldCall
	// SettleAmounts is the usage of limits in other units than tokens.
	SettleAmounts = wire.SettleAmounts
)

// AmountOf returns an amount of money for a hold or a consume call.
func AmountOf(m Money) *Amounts { return wire.AmountOf(m) }

// EstimateAuto lets the node estimate the size of a hold.
const EstimateAuto = wire.EstimateAuto

// Holds reserves tokens before a call whose usage is not known yet.
type Holds struct{ t *transport }

// HoldDecision is the response to a request for a hold.
type HoldDecision struct {
	Decision
	ID        string        `json:"id,omitempty"` // if allowed
	ExpiresAt wire.Time     `json:"expires_at,omitzero"`
	OnExpiry  string        `json:"on_expiry,omitempty"`
	Estimate  *HoldEstimate `json:"estimate,omitempty"`
	Call      *HeldCall     `json:"call,omitempty"`
	// LeaseSeconds is the lifetime of a hold that the client renews, or 0.
	LeaseSeconds int64 `json:"lease_seconds,omitempty"`
	// Cause and Detail explain the denial of a model call.
	Cause  wire.Cause `json:"cause,omitempty"`
	Detail string     `json:"detail,omitempty"`
	// ModelDenial has the same for a program.
	ModelDenial *wire.ModelDenial `json:"model_denial,omitempty"`
	// WaitMS is as in wire.HoldDenial.
	WaitMS int64 `json:"wait_ms,omitempty"`
}

// Create opens a hold. A denial is not an error: read HoldDecision.Allowed.
//
// Without TTLSeconds, a hold that takes a slot of concurrency is a lease, so the slot of a dead
// program is soon free. So is a hold that cancels on expiry, which must last as long as its call. The
// client renews a lease until the hold is settled or cancelled: for five minutes in any case, and up
// to an hour while ctx has not ended.
//
// If the answer of a node is lost, or ctx ends first, the client cancels in the background what the
// node may have reserved.
func (h *Holds) Create(ctx context.Context, agent string, in HoldRequest) (HoldDecision, error) {
	return h.open(ctx, agent, in, func(ctx context.Context, path string, in any) (call, response, error) {
		c, err := decisionCall(path, in)
		if err != nil {
			return c, response{}, err
		}
		r, err := h.t.doShared(ctx, &h.t.sharing.reservations, agent, c)
		return c, r, err
	})
}

func (a response) holdDecision(c call) (HoldDecision, error) {
	if a.status == http.StatusTooManyRequests {
		d, err := a.denial(c)
		var why wire.HoldDenial
		if err != nil || a.decode(c, &why) != nil || why.Cause == "" {
			return HoldDecision{Decision: d}, err
		}
		return HoldDecision{Decision: d, Cause: why.Cause, Detail: why.Detail, ModelDenial: why.ModelDenial, WaitMS: why.WaitMS}, nil
	}
	var granted wire.HoldGranted
	if err := a.decode(c, &granted); err != nil {
		return HoldDecision{}, err
	}
	return HoldDecision{
		Decision: Decision{Decision: granted.Decision}, ID: granted.ID,
		ExpiresAt: granted.ExpiresAt, OnExpiry: granted.OnExpiry, Estimate: granted.Estimate, Call: granted.Call,
		LeaseSeconds: granted.LeaseSeconds,
	}, nil
}

// Settle reports the total usage of a call and closes its hold. It can be repeated, on any
// node.
func (h *Holds) Settle(ctx context.Context, id string, tokens int64) (Settled, error) {
	return h.SettleWith(ctx, id, Settlement{Tokens: &tokens})
}

// SettleWith is Settle with all options: report the usage so far and keep the hold open, extend
// its lifetime, and bill usage.
//
// The final settlement of a hold that this client has opened counts once, even if the hold is lost.
// If no node answers, the error wraps ErrPending. If a node refuses the settlement, the hold stays
// open: correct the settlement, or cancel the hold.
func (h *Holds) SettleWith(ctx context.Context, id string, s Settlement) (Settled, error) {
	if s.Final != nil && !*s.Final {
		out, err := h.sendSettlement(ctx, id, s)
		h.t.open.noteUsed(id, out.Used)
		return out, err
	}
	own, isOwn := h.t.open.get(id)
	if !isOwn {
		return h.sendSettlement(ctx, id, s)
	}
	s.Agent = cmp.Or(s.Agent, own.agent)
	if s.Usage != nil && own.session != "" {
		s.Usage = new(*s.Usage)
		s.Usage.Session = cmp.Or(s.Usage.Session, own.session)
	}
	return h.settleOwn(ctx, id, s)
}

// Cancel closes a hold and returns its tokens, except for usage that was already reported.
func (h *Holds) Cancel(ctx context.Context, id string) (Hold, error) {
	var out Hold
	err := h.t.json(ctx, call{method: http.MethodDelete, path: holdPath(id), repeatable: true}, nil, &out)
	if own, isOwn := h.t.open.get(id); isOwn {
		// Unlike a cancellation, a settlement needs no node that knows the hold.
		nothingMore := Settlement{Agent: own.agent, Tokens: &own.used}
		if own.used == 0 {
			nothingMore.Amounts = &SettleAmounts{Money: new(Money(0))}
		}
		err = h.finish(id, nothingMore, err, h.endReport)
	}
	return out, err
}

// Get returns a hold, or ErrNotFound. Nodes delete closed holds after a while.
func (h *Holds) Get(ctx context.Context, id string) (Hold, error) {
	var out Hold
	return out, h.t.json(ctx, call{method: http.MethodGet, path: holdPath(id)}, nil, &out)
}

// List returns one page of an agent's open holds, in the order in which they were opened. It
// ignores Prefix.
func (h *Holds) List(ctx context.Context, agent string, o ListOptions) (HoldList, error) {
	var out HoldList
	return out, h.t.json(ctx, call{
		method: http.MethodGet, path: agentPath(agent, "/reservations"), query: ListOptions{After: o.After, Limit: o.Limit}.query(),
	}, nil, &out)
}

func holdPath(id string) string { return "/v1/reservations/" + segment(id) }

// HoldTTL converts the lifetime of a hold to whole seconds, rounded up.
func HoldTTL(d time.Duration) *int64 {
	n := int64((d + time.Second - 1) / time.Second)
	return &n
}

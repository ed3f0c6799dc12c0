package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/caller/lease"
)

const (
	// maxOpenHolds bounds the holds that a client remembers. Another program may settle them.
	maxOpenHolds = 1 << 16
	// longestLease ends the renewals of a hold that the program has forgotten.
	longestLease = time.Hour
	// oldNodePause is how long the client leaves out what a node has rejected as unknown.
	oldNodePause = time.Minute
)

// openHolds are the holds that a client has opened, and has not ended yet.
type openHolds struct {
	leases            lease.Set
	old               oldNodes // know neither leases nor the agent of a settlement
	lackModelRequests oldNodes

	mu   sync.Mutex
	byID map[string]openHold
}

type openHold struct {
	agent   string
	session string // if the hold was opened in the session of a request
	used    int64  // reported so far
	// usualEnd is when a lease would end with the default lifetime. It is zero for other holds.
	usualEnd time.Time
}

// oldNodes remembers for a while that a node lacks a feature.
type oldNodes struct{ until atomic.Pointer[time.Time] }

func (o *oldNodes) note() { o.until.Store(new(time.Now().Add(oldNodePause))) }

func (o *oldNodes) seen() bool {
	until := o.until.Load()
	return until != nil && time.Now().Before(*until)
}

func (o *openHolds) add(id string, h openHold) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byID == nil {
		o.byID = make(map[string]openHold)
	}
	for other := range o.byID {
		if len(o.byID) < maxOpenHolds {
			break
		}
		delete(o.byID, other)
	}
	o.byID[id] = h
}

func (o *openHolds) get(id string) (openHold, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	h, found := o.byID[id]
	return h, found
}

func (o *openHolds) noteUsed(id string, used int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if h, found := o.byID[id]; found {
		h.used = max(h.used, used)
		o.byID[id] = h
	}
}

func (o *openHolds) remove(id string) {
	o.leases.End(id)
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.byID, id)
}

// withMember sends a request with a member that old nodes do not know, or without it.
func (o *oldNodes) withMember(member string, send func(with bool) error) error {
	with := !o.seen()
	err := send(with)
	refusal, answered := errors.AsType[*Error](err)
	switch {
	case !answered:
		return err
	case with && refusal.Problem.Detail == member+" is not a known field":
		o.note()
	case refusal.Status != http.StatusUnprocessableEntity: // Else the key may belong to the other form.
		return err
	}
	return send(!with)
}

// open asks for a hold, and remembers it. A sidecar renews and settles its holds itself.
func (h *Holds) open(
	ctx context.Context, agent string, in HoldRequest, send func(context.Context, string, any) (call, response, error),
) (d HoldDecision, err error) {
	if key, _ := ctx.Value(idempotencyKey{}).(string); key == "" && h.t.opts.MaxRetries > 0 {
		ctx = withRetryKey(ctx)
	}
	joinRequest(ctx, agent, &in)
	renews := in.Lease || in.TTLSeconds == nil
	modelRequests := in.ModelRequests
	attempt := func(with bool) error {
		in.ModelRequests = 0
		if with {
			in.ModelRequests = modelRequests
		}
		c, ans, err := send(ctx, agentPath(agent, "/reservations"), in)
		if err == nil {
			d, err = ans.holdDecision(c)
		}
		return err
	}
	err = h.t.open.old.withMember("lease", func(with bool) error {
		in.Lease = renews && with
		if modelRequests == 0 {
			return attempt(false)
		}
		return h.t.open.lackModelRequests.withMember("model_requests", attempt)
	})
	if err == nil && d.Allowed && !in.Sidecar {
		own := openHold{agent: agent}
		if RequestSession(ctx) != "" {
			own.session = in.Session
		}
		if d.LeaseSeconds > 0 {
			own.usualEnd = time.Now().Add(wire.DefaultHoldSeconds * time.Second)
		}
		h.t.open.add(d.ID, own)
		h.keep(ctx, d.ID, time.Duration(d.LeaseSeconds)*time.Second)
	}
	return d, err
}

// keep renews a lease. Beyond the default lifetime of a hold, the work of the caller must go on.
func (h *Holds) keep(work context.Context, id string, lifetime time.Duration) {
	covered := time.Now().Add(lifetime)
	least := time.Now().Add(wire.DefaultHoldSeconds * time.Second)
	h.t.open.leases.Keep(id, lifetime, longestLease, func(ctx context.Context) (bool, error) {
		if work.Err() != nil && !covered.Before(least) {
			return false, nil
		}
		covered = time.Now().Add(lifetime)
		own, _ := h.t.open.get(id)
		return h.Renew(ctx, id, own.used, lifetime)
	})
}

// handOver gives the open leases the default lifetime, because another program may settle them.
func (h *Holds) handOver(ctx context.Context) error {
	o := &h.t.open
	o.mu.Lock()
	holds := maps.Clone(o.byID)
	o.mu.Unlock()
	for id, own := range holds {
		left := time.Until(own.usualEnd)
		if left <= 0 {
			continue
		}
		if _, err := h.Renew(ctx, id, own.used, left); blamesNode(err) {
			return fmt.Errorf("open holds end with their leases, because no node has extended them: %w", err)
		}
	}
	return nil
}

// Renew keeps a hold open for another lifetime. used is the total that was reported so far. open is
// false if a node knows that the hold has ended.
func (h *Holds) Renew(ctx context.Context, id string, used int64, lifetime time.Duration) (open bool, err error) {
	_, err = h.sendSettlement(ctx, id, Settlement{Tokens: &used, Final: new(false), TTLSeconds: HoldTTL(lifetime)})
	return !lacksHold(err), err
}

// lacksHold reports whether a hold is unknown, closed, or expired long ago.
func lacksHold(err error) bool {
	return errors.Is(err, ErrNotFound) || errors.Is(err, ErrConflict) || isGone(err)
}

func isGone(err error) bool {
	refusal, answered := errors.AsType[*Error](err)
	return answered && refusal.Status == http.StatusGone
}

func (h *Holds) sendSettlement(ctx context.Context, id string, s Settlement) (out Settled, err error) {
	c := call{method: http.MethodPost, path: holdPath(id) + "/settle", idempotent: true, repeatable: true}
	if s.Agent == "" {
		err = h.t.json(ctx, c, s, &out)
		return out, err
	}
	err = h.t.open.old.withMember("agent", func(with bool) error {
		body := s
		if !with {
			body.Agent = ""
		}
		return h.t.json(ctx, c, body, &out)
	})
	return out, err
}

// settleOwn sends a final settlement. A node up to 0.7.0 refuses it without its hold, so the usage is
// then billed as an event with the same ID.
func (h *Holds) settleOwn(ctx context.Context, id string, s Settlement) (Settled, error) {
	out, err := h.sendSettlement(ctx, id, s)
	u := s.Usage
	if u == nil || (!errors.Is(err, ErrNotFound) && !isGone(err)) {
		return out, err
	}
	event := eventOf(s.Agent, id, u)
	event.Consume = !isGone(err)
	billed, err := (&Usage{h.t}).Record(WithIdempotencyKey(ctx, ""), event)
	if err != nil {
		return out, err
	}
	return Settled{Hold: Hold{ID: id, Agent: s.Agent, State: "settled"}, Usage: &billed, Detached: true}, nil
}

// finish follows an attempt to end an own hold. Without an answer, it has the settlement repeated.
func (h *Holds) finish(id string, s Settlement, err error) error {
	if err == nil || lacksHold(err) {
		h.t.open.remove(id)
		return err
	}
	if !mayPassLater(err) || h.t.opts.MaxRetries == 0 {
		return err // The program can try again.
	}
	var kept Settlement // shares no memory with the program
	if body, invalid := json.Marshal(s); invalid != nil || json.Unmarshal(body, &kept) != nil {
		return err
	}
	queued := h.t.background.add(func(ctx context.Context) error {
		_, err := h.settleOwn(ctx, id, kept)
		return err
	})
	if !queued {
		return err
	}
	h.t.open.remove(id)
	return fmt.Errorf("%w; %w", err, ErrPending)
}

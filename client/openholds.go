package client

import (
	"context"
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
)

// openHolds are the holds that a client has opened, and has not ended yet.
type openHolds struct {
	leases lease.Set
	// unbilled counts the final settlements and usage events that no node has accepted.
	unbilled atomic.Int64

	mu   sync.Mutex
	byID map[string]openHold
}

type openHold struct {
	agent   string
	session string // if the hold was opened in the session of a request
	used    int64  // reported so far
	// usualEnd is when a shortened lease would end with the default lifetime. It is zero for other holds.
	usualEnd   time.Time
	isUnbilled bool // its last final settlement has failed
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

// noteSettlement counts a hold as unbilled once, however often its settlement fails.
func (o *openHolds) noteSettlement(id string, failed bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	h, found := o.byID[id]
	if !found || h.isUnbilled == failed {
		return
	}
	h.isUnbilled = failed
	o.byID[id] = h
	if failed {
		o.unbilled.Add(1)
	} else {
		o.unbilled.Add(-1)
	}
}

func (o *openHolds) remove(id string) {
	o.leases.End(id)
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.byID, id)
}

// open asks for a hold, and remembers it. A sidecar renews and settles its holds itself.
func (h *Holds) open(
	ctx context.Context, agent string, in HoldRequest, send func(context.Context, string, any) (call, response, error),
) (d HoldDecision, err error) {
	// A key of the program is never searched for, because the program may repeat its call.
	var isInDoubt atomic.Bool
	if key, _ := ctx.Value(idempotencyKey{}).(string); key == "" && h.t.opts.MaxRetries > 0 && ctx.Err() == nil {
		ctx = context.WithValue(withRetryKey(ctx), doubtKey{}, &isInDoubt)
	}
	joinRequest(ctx, agent, &in)
	in.Lease = in.Lease || in.TTLSeconds == nil
	c, ans, err := send(ctx, agentPath(agent, "/reservations"), in)
	if err == nil {
		d, err = ans.holdDecision(c)
	}
	if !d.Allowed && isInDoubt.Load() {
		h.searchOrphan(c, c.idempotencyKey(ctx))
	}
	if err == nil && d.Allowed && !in.Sidecar {
		own := openHold{agent: agent}
		if RequestSession(ctx) != "" {
			own.session = in.Session
		}
		if d.LeaseSeconds > 0 && d.LeaseSeconds < wire.DefaultHoldSeconds {
			own.usualEnd = time.Now().Add(wire.DefaultHoldSeconds * time.Second)
		}
		h.t.open.add(d.ID, own)
		h.keep(ctx, d.ID, time.Duration(d.LeaseSeconds)*time.Second)
	}
	return d, err
}

// keep renews a lease. Beyond the default lifetime of a hold, the work of the caller must go on.
func (h *Holds) keep(work context.Context, id string, lifetime time.Duration) {
	opened := time.Now()
	covered := opened.Add(lifetime)
	least := opened.Add(wire.DefaultHoldSeconds * time.Second)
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

package client

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// requestSlot is the reservation that a middleware has made for a running request.
type requestSlot struct {
	middleware *middleware
	agent      string
	id         string // "" if no node has decided
	tokens     int64
	finished   atomic.Bool

	mu       sync.Mutex // held during the settlement, so that a replacement finds the slot free
	usage    *HoldUsage
	session  string // of the request, once it has usage
	released bool
}

// slotOf is the key of an agent's requestSlot in a context.
type slotOf string

// attach reports whether the settlement will carry the usage.
func (s *requestSlot) attach(usage *HoldUsage, session string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.released || s.usage != nil {
		return false
	}
	s.usage = usage
	s.session = session
	return true
}

// release ends the reservation with the attached usage, or else with the given tokens.
func (s *requestSlot) release(tokens int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.released {
		return
	}
	s.released = true
	if s.id == "" {
		s.releaseLocallyLocked()
		return
	}
	holds := s.middleware.client.Holds
	if s.usage != nil {
		err := s.send(func(ctx context.Context) error {
			_, err := holds.SettleWith(ctx, s.id, Settlement{Usage: s.usage})
			return err
		})
		if err == nil {
			return
		}
		slog.Error("clawd cannot bill the usage of a request", "agent", s.agent, "error", err)
	}
	if err := s.send(func(ctx context.Context) error { return holds.endUnbilled(ctx, s.id, s.agent, tokens) }); err != nil {
		s.middleware.client.t.open.remove(s.id)
		slog.Warn("clawd cannot end the reservation of a request, so it expires", "error", err)
	}
}

func (s *requestSlot) releaseLocallyLocked() {
	m := s.middleware
	m.outage.freeSlot(s.agent, time.Now())
	if s.usage != nil {
		m.outage.replaceEstimate(debtor{s.agent, s.session}, s.tokens, s.usage, time.Now())
		m.client.Usage.billLater(s.agent, s.usage)
	}
}

// send bounds the time of a settlement. One that the client goes on repeating has not failed.
func (s *requestSlot) send(settle func(context.Context) error) error {
	ctx, cancel := withTimeout(context.Background(), s.middleware.Timeout)
	defer cancel()
	err := settle(ctx)
	if errors.Is(err, ErrPending) {
		return nil
	}
	return err
}

func (s *requestSlot) finish() {
	s.finished.Store(true)
	s.release(s.tokens)
}

// joinRequest lets a reservation replace the one of the request that ctx belongs to. The middleware
// has already counted that request, but not for any model.
func joinRequest(ctx context.Context, agent string, in *HoldRequest) {
	in.Session = cmp.Or(in.Session, RequestSession(ctx))
	s, _ := ctx.Value(slotOf(agent)).(*requestSlot)
	if s == nil || s.finished.Load() {
		return
	}
	s.release(0) // A cancellation would cost the node more.
	var amounts Amounts
	if in.Amounts != nil {
		amounts = *in.Amounts
	}
	if amounts.Requests == nil {
		amounts.Requests = new(int64(0))
		if in.Call != nil || in.Model != "" {
			in.ModelRequests = cmp.Or(in.ModelRequests, 1)
		}
	}
	in.Amounts = &amounts
}

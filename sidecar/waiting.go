package sidecar

import (
	"cmp"
	"context"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/waiting"
)

// await repeats a denied call while it may pass soon, and returns the last answer. The calls of an agent wait in their order of
// arrival, and only the first one asks.
func (s *Server) await(ctx context.Context, h *Hold, d *Denial, err error) (*Denial, error) {
	if d == nil {
		return nil, err
	}
	w := deniedCall{server: s, hold: h, denial: d, began: time.Now(), poll: firstPoll}
	w.end = w.began.Add(s.patienceFor(d))
	if !mayPass(d, w.end) || !s.waitingMemory.enter(h) {
		return d, nil
	}
	defer s.waitingMemory.leave(h)
	line := waiting.Line{Tenant: h.Tenant, Agent: h.Agent}
	// If the client has gone, the last denial stands.
	need := &waiting.Need{Limit: waiting.Limit{Session: h.Session}}
	s.waiting.Wait(ctx.Done(), line, func(place waiting.Place) (*waiting.Need, time.Duration) {
		if pause, again := w.step(ctx, place); again {
			return need, pause
		}
		return nil, 0
	})
	return w.denial, w.err
}

// deniedCall is a model call that waits for its limits.
type deniedCall struct {
	server     *Server
	hold       *Hold
	began, end time.Time
	asks       bool          // the call has reached the front of its line, or the end of its patience
	poll       time.Duration // the next pause while other calls are in the way

	denial *Denial // nil once the call is allowed or has failed
	err    error
}

// step implements waiting.Step.
func (w *deniedCall) step(ctx context.Context, place waiting.Place) (pause time.Duration, again bool) {
	if place.Last {
		return 0, false
	}
	if !w.asks {
		if left := time.Until(w.end); place.IsBehind(waiting.Limit{Session: w.hold.Session}) && left > 0 {
			return left, true
		}
		w.asks = true
		return min(w.denial.Wait, firstPoll) - time.Since(w.began), true
	}
	w.denial, w.err = w.server.ask(ctx, w.hold)
	if w.denial == nil {
		return 0, false
	}
	if later := w.began.Add(w.server.patienceFor(w.denial)); later.After(w.end) {
		w.end = later
	}
	pause = w.denial.Wait
	if w.denial.Cause == wire.CauseHolds || w.denial.Cause == wire.CauseRights {
		pause = min(pause, w.poll)
	}
	w.poll = min(2*w.poll, longestPoll)
	return pause, mayPass(w.denial, w.end)
}

// patienceFor returns how long a call waits after a denial.
func (s *Server) patienceFor(d *Denial) time.Duration {
	delay := cmp.Or(s.opts.MaxDelay, defaultMaxDelay)
	if delay > 0 && d.Cause == wire.CauseHolds && d.Strict {
		return max(delay, holdsTimeout)
	}
	return delay
}

// mayPass reports whether a denial may end before an instant.
func mayPass(d *Denial, end time.Time) bool {
	switch left := time.Until(end); d.Cause {
	case wire.CauseHolds, wire.CauseRights:
		return left > 0
	case wire.CauseRate, wire.CauseBudget:
		return d.Wait > 0 && d.Wait <= left
	default:
		return false
	}
}

package sidecar

import (
	"cmp"
	"context"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/platform/task"
)

// repeatPause precedes the next attempt if the limiter denies a call before its patience has ended,
// as a node does while it stops, or when too many calls wait there.
const repeatPause = 250 * time.Millisecond

// await lets a denied call wait at the limiter if it may pass soon, and returns the last answer.
func (s *Server) await(ctx context.Context, h *Hold, d *Denial, err error) (*Denial, error) {
	if d == nil {
		return nil, err
	}
	began := time.Now()
	end := began.Add(s.patienceFor(d))
	if !d.MayPassBefore(end) || !s.waitingMemory.enter(h) {
		return d, nil
	}
	defer s.waitingMemory.leave(h)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.stopping, cancel)()
	for left := time.Until(end); left > 0 && ctx.Err() == nil; left = time.Until(end) {
		h.Patience = left
		next, err := s.ask(ctx, h)
		h.Patience = 0
		if err != nil && ctx.Err() != nil { // The client has gone or the sidecar stops, and the last denial stands.
			break
		}
		if next == nil {
			return nil, err
		}
		d = next
		if later := began.Add(s.patienceFor(d)); later.After(end) {
			end = later
			continue
		}
		if !d.MayPassBefore(end) {
			break
		}
		task.Sleep(ctx, min(repeatPause, time.Until(end)))
	}
	return d, nil
}

// patienceFor returns how long a call waits after a denial.
func (s *Server) patienceFor(d *Denial) time.Duration {
	delay := cmp.Or(s.opts.MaxDelay, defaultMaxDelay)
	if delay > 0 && d.Cause == wire.CauseHolds && d.Strict {
		return max(delay, holdsTimeout)
	}
	return delay
}

// MayPassBefore reports whether a denial may end before an instant.
func (d *Denial) MayPassBefore(end time.Time) bool {
	switch left := time.Until(end); d.Cause {
	case wire.CauseHolds, wire.CauseRights:
		return left > 0
	case wire.CauseRate, wire.CauseBudget:
		return d.Wait > 0 && d.Wait <= left
	default:
		return false
	}
}

package client

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// requestSlot is the reservation that a middleware has made for a running request.
type requestSlot struct {
	// end returns the slot. Unless the tokens count as used, it returns them, too.
	end      func(ctx context.Context, used bool) error
	timeout  time.Duration
	once     sync.Once
	finished atomic.Bool
}

// slotOf is the key of an agent's requestSlot in a context.
type slotOf string

func (s *requestSlot) release(used bool) {
	s.once.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), s.timeout)
		defer cancel()
		if err := s.end(ctx, used); err != nil && !errors.Is(err, ErrPending) {
			slog.WarnContext(ctx, "clawd cannot end the reservation of a request, so it expires", "error", err)
		}
	})
}

func (s *requestSlot) finish() {
	s.finished.Store(true)
	s.release(true)
}

// joinRequest lets a reservation replace the one of the request that ctx belongs to. The middleware
// has already counted that request.
func joinRequest(ctx context.Context, agent string, in *HoldRequest) {
	s, _ := ctx.Value(slotOf(agent)).(*requestSlot)
	if s == nil || s.finished.Load() {
		return
	}
	s.release(false)
	var amounts Amounts
	if in.Amounts != nil {
		amounts = *in.Amounts
	}
	if amounts.Requests == nil {
		amounts.Requests = new(int64(0))
	}
	in.Amounts = &amounts
}

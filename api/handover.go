package api

import (
	"context"
	"sync"
)

// handover is the context of a call that runs in the goroutine of a read loop. Nearly all calls return at once, and a goroutine
// for each would cost more than the call. A call that has to wait asks its context for Done first; then another goroutine takes
// over the loop.
type handover struct {
	context.Context
	takeOver func() bool // starts the other goroutine, or returns false
	decision sync.Once
	taken    bool
}

// Done implements context.Context.
func (h *handover) Done() <-chan struct{} {
	h.decision.Do(func() { h.taken = h.takeOver() })
	return h.Context.Done()
}

// keepsLoop reports, after the call, that its goroutine still runs the loop.
func (h *handover) keepsLoop() bool {
	h.decision.Do(func() {})
	return !h.taken
}

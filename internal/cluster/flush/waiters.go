package flush

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/openclaw/clawd/internal/platform/errkind"
)

// Waiters lets callers wait until a flush generation is on disk. All callers of a generation share
// one fsync and are woken when its flush ends. Those of the next generation keep waiting.
type Waiters struct {
	mu      sync.Mutex
	durable uint64
	failed  uint64 // newest generation a flush could not write
	cause   error
	signals map[uint64]chan struct{} // by generation: closed when it is durable or has failed

	waiting, peak int // callers: now, and at most since takePeak
}

// NewWaiters returns a set without waiting callers.
func NewWaiters() *Waiters { return &Waiters{signals: make(map[uint64]chan struct{})} }

// Close returns errors to all callers: no flush follows.
func (w *Waiters) Close() { w.fail(math.MaxUint64, errClosed) }

var errClosed = errors.New("the node is closed")

// done reports that all generations up to gen are durable.
func (w *Waiters) done(gen uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if gen > w.durable {
		w.durable = gen
		w.wakeLocked(gen)
	}
}

// fail reports that the flush of gen failed. Callers that wait for gen or an older generation get an
// error. Their writes stay in memory for the next flush, and may still become durable.
func (w *Waiters) fail(gen uint64, cause error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if gen > w.failed {
		w.failed, w.cause = gen, cause
		w.wakeLocked(gen)
	}
}

func (w *Waiters) wakeLocked(upto uint64) {
	for gen, signal := range w.signals {
		if gen <= upto {
			close(signal)
			delete(w.signals, gen)
		}
	}
}

// Wait returns nil once gen is durable; generation 0 always is.
func (w *Waiters) Wait(ctx context.Context, gen uint64) error {
	for {
		signal, err := w.signalOf(gen)
		if signal == nil {
			return err
		}
		select {
		case <-signal:
		case <-ctx.Done():
			err = ctx.Err()
		}
		w.leave()
		if err != nil {
			return err
		}
	}
}

func (w *Waiters) leave() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting--
}

// takePeak returns the most callers that have waited at a time since its last call.
func (w *Waiters) takePeak() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	peak := w.peak
	w.peak = w.waiting
	return peak
}

// signalOf returns the result of a generation, or else a signal. The caller then counts as waiting until it calls leave.
func (w *Waiters) signalOf(gen uint64) (signal <-chan struct{}, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case gen <= w.durable:
		return nil, nil
	case gen <= w.failed:
		return nil, fmt.Errorf("%w: not on disk: %w", errkind.Unavailable, w.cause)
	case w.signals[gen] == nil:
		w.signals[gen] = make(chan struct{})
	}
	w.waiting++
	w.peak = max(w.peak, w.waiting)
	return w.signals[gen], nil
}

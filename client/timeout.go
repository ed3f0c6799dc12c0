package client

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/internal/caller/fallback"
)

// timeoutSteps is the number of timers in a row that make a timeout. A frozen process uses up only
// one, so its pause is no failure of a node.
const timeoutSteps = 4

// errTimedOut tells the client's own timeout from the deadline of a caller.
var errTimedOut = fmt.Errorf("%w", context.DeadlineExceeded)

// timeoutOf returns how long a node may be silent. A caller may want less, so that another node can
// still answer in time.
func (t *transport) timeoutOf(ctx context.Context) time.Duration {
	if len(t.addresses.urls) > 1 {
		if own := fallback.NodeTimeout(ctx); own > 0 {
			return own
		}
	}
	return t.opts.Timeout
}

// withTimeout bounds the wait for a node.
func withTimeout(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	var steps atomic.Int32
	var ring func()
	ring = func() {
		if steps.Add(1) < timeoutSteps && ctx.Err() == nil {
			time.AfterFunc(d/timeoutSteps, ring)
		} else {
			cancel(errTimedOut)
		}
	}
	first := time.AfterFunc(d/timeoutSteps, ring)
	return ctx, func() {
		first.Stop()
		cancel(nil)
	}
}

func hasTimedOut(ctx context.Context) bool { return errors.Is(context.Cause(ctx), errTimedOut) }

// asTimeout corrects the error of a request that withTimeout has cancelled.
func asTimeout(ctx context.Context, err error) error {
	if errors.Is(err, context.Canceled) && hasTimedOut(ctx) {
		return errTimedOut
	}
	return err
}

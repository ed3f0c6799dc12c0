package client

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/internal/caller/fallback"
	"github.com/openclaw/clawd/internal/caller/orphan"
)

// A reservation can end without a grant although a node has opened it, or will: the caller's context
// has ended, the node is paused, or it has crashed before its answer. The client then searches for
// that reservation in the background, and cancels it.

// doubtKey is the key of a context for an *atomic.Bool, which tells that an attempt of the call may
// have taken effect without an answer.
type doubtKey struct{}

// noteDoubt records the error of an attempt.
func noteDoubt(ctx context.Context, err error) {
	if err == nil || errors.Is(err, ErrUnreachable) || hadNoEffect(err) {
		return
	}
	if isInDoubt, isWatched := ctx.Value(doubtKey{}).(*atomic.Bool); isWatched {
		isInDoubt.Store(true)
	}
}

// searchOrphan cancels the reservation that the attempts of a call may have opened under a key.
func (h *Holds) searchOrphan(c call, key string) {
	c.waitEnd = time.Time{} // The search waits for no limit.
	h.t.orphans.Add(func(ctx context.Context) orphan.Result {
		ans, err := h.t.do(fallback.WithReplayOnly(WithIdempotencyKey(ctx, key)), c)
		if errors.Is(err, ErrNotFound) || errors.Is(err, ErrConflict) { // The first attempt may be in progress.
			return orphan.Unknown
		}
		var d HoldDecision
		if err == nil {
			d, err = ans.holdDecision(c)
		}
		if d.Allowed {
			_, err = h.Cancel(ctx, d.ID)
		}
		if mayPassLater(err) {
			return orphan.Unanswered
		}
		return orphan.Done
	})
}

package client

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

// maxRetryAfter is the longest requested pause for which the client waits. For a longer one, it
// returns the error.
const maxRetryAfter = 5 * time.Second

// retry repeats attempt until it succeeds, fails permanently or has used all repetitions, or
// until ctx ends. It returns the error of the last attempt.
func retry[T any](ctx context.Context, t *transport, c call, attempt func(context.Context, call) (T, error)) (T, error) {
	once := c.repeatable || c.idempotencyKey(ctx) != ""
	for n := 0; ; n++ {
		v, err := tryEachNode(ctx, t, c, once, attempt)
		isLast := n >= t.opts.MaxRetries || ctx.Err() != nil
		if err == nil || isLast || !retryable(c.method, once, err) {
			return v, err
		}
		pause := jitter(t.opts.Backoff(n))
		var e *Error
		if errors.As(err, &e) && e.RetryAfter > 0 {
			if e.RetryAfter > maxRetryAfter {
				return v, err
			}
			pause = max(pause, e.RetryAfter)
		}
		if !sleep(ctx, pause) {
			return v, err
		}
	}
}

// tryEachNode moves a call from node to node, while it cannot take effect twice. It begins at
// the address of the call, if that has one.
func tryEachNode[T any](ctx context.Context, t *transport, c call, once bool, attempt func(context.Context, call) (T, error)) (T, error) {
	if c.path == leavePath { // No other node may leave instead.
		c.base = t.addresses.urls[0]
		return attempt(ctx, c)
	}
	var tried []string
	for {
		if c.base == "" {
			c.base = t.pick(tried)
		}
		v, err := attempt(ctx, c)
		t.noteAttempt(ctx, c.base, err)
		noteDoubt(ctx, err)
		isLast := len(tried)+1 == len(t.addresses.urls) || ctx.Err() != nil
		if isLast || !isUnanswered(err) {
			return v, err
		}
		if mayRepeat := hadNoEffect(err) || retryable(c.method, once, err); !mayRepeat {
			return v, err
		}
		tried = append(tried, c.base)
		c.base = ""
	}
}

const leavePath = "/v1/cluster/leave"

// hadNoEffect reports whether a node itself has refused a call. A gateway cannot know the effect.
func hadNoEffect(err error) bool {
	refusal, answered := errors.AsType[*Error](err)
	return answered && refusal.Problem.Status == refusal.Status && !errors.Is(err, ErrOutcomeUnknown)
}

// retryable reports whether a call can be repeated after err without taking effect twice.
func retryable(method string, keyed bool, err error) bool {
	if errors.Is(err, ErrUnreachable) {
		return true // the node did not receive the call
	}
	if refusesPosition(err) {
		return errors.Is(err, ErrUnavailable) // the node did nothing, and may have caught up by then
	}
	if method != http.MethodGet && method != http.MethodHead && !keyed {
		return false
	}
	var e *Error
	if errors.As(err, &e) {
		if e.Status == http.StatusGatewayTimeout && e.Problem.Code == wire.CodeOutcomeUnknown {
			return false // a second attempt could fail its condition because of the first
		}
		underWay := keyed && e.Status == http.StatusConflict && e.RetryAfter > 0
		return underWay || errors.Is(err, ErrUnavailable)
	}
	return true // the response to a read, or to a call with a key, is missing
}

// defaultBackoff doubles from 100 ms to 2 s.
func defaultBackoff(n int) time.Duration {
	return min(100*time.Millisecond<<min(n, 10), 2*time.Second)
}

// jitter returns a random duration from the upper half of d.
func jitter(d time.Duration) time.Duration {
	if d <= 1 {
		return d
	}
	return d/2 + rand.N(d/2)
}

// sleep reports false if ctx ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}

package decide

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/waiting"
	"github.com/openclaw/clawd/ratelimit"
)

// Bounds of the calls that wait for tokens. A further call gets its decision at once. Neither a tenant nor an agent can take
// the places of all others.
const (
	maxWaiting      = 4096 // of one tenant; the node has twice as many places
	maxAgentWaiting = 256
)

// NewLines returns empty lines with those bounds.
func NewLines() *waiting.Lines {
	return &waiting.Lines{PerLine: maxAgentWaiting, PerTenant: maxWaiting}
}

// stopInterval is how often a waiting call looks for a stop of its agent, which may come from another node.
const stopInterval = time.Second

// AwaitTokens implements api.Waiting. ctx ends when the client disconnects.
func (s *Decider) AwaitTokens(
	ctx context.Context, q *ratelimit.Request, patience time.Duration, decide func() (ratelimit.Decision, error),
) (ratelimit.Decision, error) {
	q.Agent = s.Spelling(q.Tenant, q.Agent)
	w := tokenWait{service: s, request: q, decide: decide, end: s.node.Now().Mono + patience.Nanoseconds()}
	line := waiting.Line{Tenant: q.Tenant, Agent: strings.Clone(q.Agent)}
	err := s.node.Lines.Wait(ctx, line, q.Tokens, func(place waiting.Place) (time.Duration, bool) { return w.step(ctx, place) })
	return w.answer, cmp.Or(w.err, err)
}

// tokenWait is a consume call that waits. It peeks until its tokens are there, because each decision counts in the metrics.
type tokenWait struct {
	service *Decider
	request *ratelimit.Request
	decide  func() (ratelimit.Decision, error)
	end     int64 // of the patience, in monotonic ns

	answer ratelimit.Decision
	err    error
}

// step implements waiting.Step.
func (w *tokenWait) step(ctx context.Context, place waiting.Place) (pause time.Duration, again bool) {
	state, err := w.service.Peek(ctx, w.request)
	if err != nil {
		w.err = err
		return 0, false
	}
	left := time.Duration(w.end - w.service.node.Now().Mono)
	expected := untilAvailable(&state, w.request.Tokens, place.Ahead)
	if lacksRights(&state) {
		expected = 0
	}
	if w.shouldDecide(&state, place) {
		w.answer, w.err = w.decide()
		final := w.err != nil || w.answer.Allowed || w.answer.Reason != ""
		if final || place.Last || w.answer.RetryAfter > left {
			return 0, false
		}
		expected = max(w.answer.RetryAfter, time.Millisecond) // Another call was faster.
	}
	// Nobody knows when a call under a limit of concurrency ends, so waiting for it is never hopeless.
	hopeless := expected > left && state.Unit != ratelimit.Concurrency
	if hopeless || left <= 0 {
		w.deny(&state, expected)
		return 0, false
	}
	if !place.First {
		expected = left // The call is woken when it becomes the first.
	}
	return min(expected, left, stopInterval), true
}

// shouldDecide reports whether a decision would allow the call, or end it in any case.
func (w *tokenWait) shouldDecide(state *ratelimit.Decision, place waiting.Place) bool {
	if place.Last || state.RetryAfter == ratelimit.Never {
		return true
	}
	if place.First && (state.Allowed || lacksRights(state)) {
		return true
	}
	return w.service.replica.Buckets.Stops.Of(w.request.Tenant, w.request.Agent) != nil
}

// deny ends the call without a decision, which could overtake the calls ahead.
func (w *tokenWait) deny(state *ratelimit.Decision, retryAfter time.Duration) {
	w.answer = *state
	w.answer.Allowed = false
	w.answer.RetryAfter = max(retryAfter, time.Millisecond)
	w.service.count(w.request, &w.answer)
}

// lacksRights reports whether a strict limit binds. Peek sees only this node's rights to it, but a decision asks the other nodes.
func lacksRights(state *ratelimit.Decision) bool { return state.Binding != nil && state.Binding.Strict }

// untilAvailable estimates when a call can have its tokens after those ahead of it.
func untilAvailable(d *ratelimit.Decision, tokens, ahead int64) time.Duration {
	missing := ahead + tokens - d.Remaining
	switch {
	case ahead == 0 || missing <= 0 || d.Unit != ratelimit.Tokens || d.Capacity == 0:
		return d.RetryAfter
	case d.Fixed || d.Next > 0: // the tokens of a window do not return steadily
		return max(d.RetryAfter, d.Reset)
	}
	return max(d.RetryAfter, time.Duration(float64(d.Window)*float64(missing)/float64(d.Capacity)))
}

// holdPoll is how often a waiting call asks again. Holds that end on other nodes, or that other agents have opened, do not wake it.
const holdPoll = 200 * time.Millisecond

// AwaitCall implements api.CallWaiting.
func (s *Decider) AwaitCall(
	ctx context.Context, q *ratelimit.Request, patience time.Duration, decide func() (*api.HoldDecision, error),
) error {
	end := s.node.Now().Mono + patience.Nanoseconds()
	left := func() time.Duration { return time.Duration(end - s.node.Now().Mono) }
	d, err := decide()
	if err != nil || !mayPass(d, left()) {
		return err
	}
	line := waiting.Line{Tenant: q.Tenant, Agent: strings.Clone(s.Spelling(q.Tenant, q.Agent))}
	hasPaused := false
	gone := s.node.Lines.Wait(ctx, line, q.Tokens, func(place waiting.Place) (time.Duration, bool) {
		if hasPaused {
			d, err = decide()
			if err != nil || !mayPass(d, left()) {
				return 0, false
			}
		}
		hasPaused = true
		switch {
		case !place.First:
			return left(), true // The call is woken when it becomes the first.
		case d.Cause == wire.CauseRate:
			return min(d.RetryAfter, left()), true
		}
		return min(d.RetryAfter, left(), holdPoll), true
	})
	return cmp.Or(err, gone)
}

// mayPass reports whether a model call was denied for a cause that may end within the time left.
func mayPass(d *api.HoldDecision, left time.Duration) bool {
	if !d.Cause.Passing() || left <= 0 {
		return false
	}
	return d.Cause != wire.CauseRate || d.RetryAfter <= left
}

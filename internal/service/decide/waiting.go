package decide

import (
	"context"
	"strings"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/waiting"
	"github.com/openclaw/clawd/ratelimit"
)

// A call with patience waits in the line of its agent. The invariant is that it overtakes no earlier
// call that waits for a limit which counts both. Suppose that a limit has 1 token left and gains one a
// second, and that a call for 5 waits. If later calls for 1 could pass, the first would never get its 5.
//
// A call does overtake those that wait for other limits. While an export waits for the limit "export",
// a search under the limit "search" passes, and so does a call of another session if only the limit of
// the first session is used up.

// Bounds of the calls that wait. A further call gets its decision at once. Neither a tenant nor an
// agent can take the places of all others.
const (
	maxWaiting      = 4096 // of one tenant; the node has twice as many places
	maxAgentWaiting = 256
)

// NewLines returns empty lines with those bounds.
func NewLines() *waiting.Lines {
	return &waiting.Lines{PerLine: maxAgentWaiting, PerTenant: maxWaiting}
}

const (
	// stopInterval is how often a waiting call looks for a stop of its agent, which may come from another node.
	stopInterval = time.Second
	// A call that waits for other calls asks again after a pause that grows from firstPoll to
	// longestPoll. Holds that end on other nodes, or that other agents have opened, do not wake it.
	firstPoll, longestPoll = 20 * time.Millisecond, 200 * time.Millisecond
)

// attemptInLine is attempt for a call with patience.
func (s *Decider) attemptInLine(ctx context.Context, c *api.Call, now *crdt.Instant) error {
	q := requestOf(c)
	line := waiting.Line{Tenant: q.Tenant, Agent: q.Agent}
	if c.Blocking != api.MayBlock {
		// Under an adaptive rate, the repeated call would add to the agent's demand twice.
		if s.node.Lines.Occupied(line) || s.policyOf(q).Adaptive {
			return api.ErrWouldBlock
		}
		if err := s.attempt(ctx, c, now); err != nil || !mayPass(&c.Answer, c.Patience) {
			return err
		}
		return api.ErrWouldBlock
	}
	line.Agent = strings.Clone(line.Agent)
	abandoned := c.Abandoned
	if abandoned == nil {
		abandoned = ctx.Done()
	}
	w := waitingCall{Decider: s, call: c, end: now.Mono + c.Patience.Nanoseconds(), poll: firstPoll}
	step := func(position waiting.Position) (*waiting.Need, time.Duration) {
		*now = s.node.Now()
		return w.step(ctx, now, position)
	}
	if !s.node.Lines.Wait(abandoned, line, step) {
		return context.Canceled
	}
	return w.err
}

// mayPass reports whether a call was denied for a cause that may end within the time left.
func mayPass(d *api.HoldDecision, left time.Duration) bool {
	switch d.Decision.Cause {
	case ratelimit.CauseRate, ratelimit.CauseBudget, ratelimit.CauseHolds, ratelimit.CauseRights,
		ratelimit.CausePool, ratelimit.CauseQueue, ratelimit.CauseMaxHolds:
		return left > 0 && (d.RetryAfter <= left || mayEndAnyMoment(d))
	default:
		return false
	}
}

// mayEndAnyMoment reports whether a denial lasts until other calls end, or until other nodes answer.
func mayEndAnyMoment(d *api.HoldDecision) bool {
	return d.Unit == ratelimit.Concurrency || d.Cause == wire.CauseHolds || d.Cause == wire.CauseRights
}

// waitingCall is a call in its line.
type waitingCall struct {
	*Decider
	call *api.Call
	end  int64         // of the patience, in monotonic ns
	poll time.Duration // the next pause while other calls are in the way
	err  error
}

// step implements waiting.Step.
func (w *waitingCall) step(ctx context.Context, now *crdt.Instant, position waiting.Position) (*waiting.Need, time.Duration) {
	c, q := w.call, requestOf(w.call)
	if c.Recheck != nil {
		if w.err = c.Recheck(); w.err != nil {
			return nil, 0
		}
	}
	left := time.Duration(w.end - now.Mono)
	if need, expected := w.needBehindOthers(position, left); need != nil {
		isHopeless := expected > left && !need.MayEndAnyMoment
		if isHopeless || left <= 0 {
			w.denyBehindOthers(need, expected)
			return nil, 0
		}
		return need, min(left, stopInterval)
	}

	q.Pending = nil // Each attempt may ask the other nodes anew.
	w.err = w.attempt(ctx, c, now)
	q.Counted = true
	left = time.Duration(w.end - w.node.Now().Mono)
	if w.err != nil || !mayPass(&c.Answer, left) {
		return nil, 0
	}
	need := w.needOf(q, &c.Answer)
	pause := min(left, stopInterval)
	switch {
	case position.IsBehind(need.Limit): // The call is woken when it becomes the first.
	case need.MayEndAnyMoment:
		pause = min(pause, w.poll)
		w.poll = min(2*w.poll, longestPoll)
	default:
		pause = min(pause, max(c.Answer.RetryAfter, time.Millisecond))
	}
	return need, pause
}

// needOf returns what a denied call lacks.
func (s *Decider) needOf(q *ratelimit.Request, d *api.HoldDecision) *waiting.Need {
	need := &waiting.Need{
		Limit: waiting.Limit{Name: d.Policy, Inline: s.inlineKey(q)},
		Rule:  d.Binding, Unit: d.Unit, Amount: d.Decision.Tokens, MayEndAnyMoment: mayEndAnyMoment(d),
	}
	if d.Binding != nil && d.Binding.Scope == ratelimit.ScopeSession {
		need.Session = strings.Clone(q.Session)
	}
	return need
}

// inlineKey returns waiting.Limit.Inline for a request. All limits without a name have one key,
// because each of them counts the calls of the others.
func (s *Decider) inlineKey(q *ratelimit.Request) string {
	if !s.replica.Buckets.Policies().Table(q.Tenant).InlineApplies(q) {
		return ""
	}
	return "/" + q.Inline.Name
}

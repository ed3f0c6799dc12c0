package decide

import (
	"cmp"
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

// attemptInLine is attempt for a call that can wait.
func (s *Decider) attemptInLine(ctx context.Context, c *api.Call, now *crdt.Instant) error {
	q := requestOf(c)
	q.WaitsForCalls = c.Hold != nil && c.Hold.Call != nil
	line := waiting.Line{Tenant: q.Tenant, Agent: q.Agent}
	w := newWaitingCall(s, c, now.Mono)
	isAlone := !s.node.Lines.Occupied(line)
	wouldBlock := c.Patience > 0 && c.Blocking != api.MayBlock
	// Under an adaptive rate, the repeated call would add to the agent's demand twice.
	if wouldBlock && (!isAlone || s.policyOf(q).Adaptive) {
		return api.ErrWouldBlock
	}
	if isAlone { // Most calls pass at once, and need no place in the line.
		if !w.attemptAndMayPass(ctx, now) {
			return w.err
		}
		if wouldBlock {
			q.Counted = false
			return api.ErrWouldBlock
		}
		if c.Patience == 0 {
			c.Answer.Wait = w.left(now.Mono)
			return nil
		}
	}
	return w.wait(ctx, now, line)
}

// wait takes the steps of a call in its line. It works on a copy, so that the calls that do not wait allocate nothing.
func (w waitingCall) wait(ctx context.Context, now *crdt.Instant, line waiting.Line) error {
	line.Agent = strings.Clone(line.Agent)
	abandoned := w.call.Abandoned
	if abandoned == nil {
		abandoned = ctx.Done()
	}
	step := func(position waiting.Position) (*waiting.Need, time.Duration) {
		*now = w.node.Now()
		return w.step(ctx, now, position)
	}
	if !w.node.Lines.Wait(abandoned, line, step) {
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
	return d.Unit == ratelimit.Concurrency || d.Decision.Cause == ratelimit.CauseHolds || d.Cause == wire.CauseRights
}

// isForCalls reports whether only the end of open calls can let a denied call pass.
func isForCalls(d *api.HoldDecision) bool {
	return d.Decision.Cause == ratelimit.CauseHolds && !d.Refills
}

// waitingCall is a call that can wait. Its instants are monotonic ns.
//
// A call with a stated patience may be willing to wait for longer than its request may stay at this
// node. It then leaves the line with HoldDecision.Wait, and comes back.
type waitingCall struct {
	*Decider
	call  *api.Call
	began int64
	end   int64         // of the patience
	poll  time.Duration // the next pause while other calls are in the way
	err   error
}

func newWaitingCall(s *Decider, c *api.Call, now int64) waitingCall {
	patience := c.Patience
	if c.Stated.IsStated {
		patience = c.Stated.ForRates
	}
	return waitingCall{Decider: s, call: c, began: now, end: now + patience.Nanoseconds(), poll: firstPoll}
}

func (w *waitingCall) left(now int64) time.Duration { return time.Duration(w.end - now) }

// waitForCalls extends a stated patience, because open calls are in the way.
func (w *waitingCall) waitForCalls() {
	if c := w.call; c.Stated.IsStated {
		patience := min(cmp.Or(c.Patience, wire.PatienceForCalls), wire.PatienceForCalls)
		w.end = max(w.end, w.began+patience.Nanoseconds())
	}
}

// mayPass reports whether the denial in the call's answer may end within its patience.
func (w *waitingCall) mayPass(now int64) bool {
	if isForCalls(&w.call.Answer) {
		w.waitForCalls()
	}
	return mayPass(&w.call.Answer, w.left(now))
}

// attemptAndMayPass makes an attempt, and reports whether the call should wait.
func (w *waitingCall) attemptAndMayPass(ctx context.Context, now *crdt.Instant) bool {
	q := requestOf(w.call)
	q.Pending = nil // Each attempt may ask the other nodes anew.
	w.err = w.attempt(ctx, w.call, now)
	if w.err != nil || w.call.Answer.Allowed {
		return false
	}
	q.Counted = true
	*now = w.node.Now()
	return w.mayPass(now.Mono)
}

// step implements waiting.Step.
func (w *waitingCall) step(ctx context.Context, now *crdt.Instant, position waiting.Position) (*waiting.Need, time.Duration) {
	c := w.call
	if c.Recheck != nil {
		if w.err = c.Recheck(); w.err != nil {
			return nil, 0
		}
	}
	if need, expected := w.needBehindOthers(position, now.Mono); need != nil {
		left := w.left(now.Mono)
		isHopeless := left <= 0 || expected > left && !need.MayEndAnyMoment
		if isHopeless || w.mustLeave(now.Mono, position) {
			w.denyBehindOthers(need, expected)
			return nil, 0
		}
		return need, min(w.stay(now.Mono), stopInterval)
	}

	if !w.attemptAndMayPass(ctx, now) || w.mustLeave(now.Mono, position) {
		return nil, 0
	}
	need := w.needOf(requestOf(c), &c.Answer)
	pause := min(w.stay(now.Mono), stopInterval)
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

// stay returns how much longer the call waits at this node.
func (w *waitingCall) stay(now int64) time.Duration {
	return min(w.left(now), w.call.Patience-time.Duration(now-w.began))
}

// mustLeave reports whether a call that has patience left has to come back for the rest of its wait.
func (w *waitingCall) mustLeave(now int64, position waiting.Position) bool {
	if !w.call.Stated.IsStated || w.stay(now) > 0 && !position.IsEnded() {
		return false
	}
	w.call.Answer.Wait = w.left(now)
	return true
}

// needOf returns what a denied call lacks.
func (s *Decider) needOf(q *ratelimit.Request, d *api.HoldDecision) *waiting.Need {
	need := &waiting.Need{
		Limit: waiting.Limit{Name: d.Policy},
		Rule:  d.Binding, Unit: d.Unit, Amount: d.Decision.Tokens, MayEndAnyMoment: mayEndAnyMoment(d),
		IsForCalls: isForCalls(d),
	}
	if s.inlineDecidesAlone(q) || d.Binding != nil && d.Binding.IsInline {
		limit := q.Inline
		limit.Name = strings.Clone(limit.Name)
		need.Inline = limit.Count()
	}
	if d.Binding != nil && d.Binding.Scope == ratelimit.ScopeSession {
		need.Session = strings.Clone(q.Session)
	}
	return need
}

func (s *Decider) inlineDecidesAlone(q *ratelimit.Request) bool {
	return s.replica.Buckets.Policies().Table(q.Tenant).InlineDecidesAlone(q)
}

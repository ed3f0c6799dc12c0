package decide

import (
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/waiting"
	"github.com/openclaw/clawd/ratelimit"
)

// This file has the part of a wait in which earlier calls are in the way. The call must not take
// anything then, so it only looks at its limits.

// needBehindOthers returns the limit for which a call has to wait behind others, and how long that
// takes at least. It returns nil if the call may make an attempt. That includes a call that its limits
// refuse in any case, because only an attempt words the refusal.
func (w *waitingCall) needBehindOthers(position waiting.Position, now int64) (need *waiting.Need, expected time.Duration) {
	if len(position.Ahead) == 0 || position.Last {
		return nil, 0
	}
	q, mayWait := w.preview(now)
	if !mayWait {
		return nil, 0
	}
	meetsPolicy := !w.inlineDecidesAlone(&q)
	waitsOnlyForCalls := w.call.Stated.IsStated && w.call.Stated.ForRates == 0
	at := slices.IndexFunc(position.Ahead, func(n waiting.Need) bool {
		meetsLimit := meetsPolicy
		if n.Inline != (ratelimit.Count{}) {
			meetsLimit = n.Inline == q.Inline.Count()
		}
		return meetsLimit && counts(&n, &q) && (n.IsForCalls || !waitsOnlyForCalls)
	})
	if at < 0 {
		return nil, 0
	}
	need = new(position.Ahead[at])
	if need.IsForCalls {
		w.waitForCalls()
	}
	state := stateOf(&w.call.Answer.Decision, need.Name)
	need.Amount = state.Amount
	return need, max(w.call.Answer.RetryAfter, w.untilAvailable(q, need, &state, position.AmountAhead(need.Limit)))
}

// preview puts the standing of a call's limits into its answer, and returns the request that it has
// asked about. It returns false if the call is refused for longer than it can wait.
func (w *waitingCall) preview(now int64) (q ratelimit.Request, mayWait bool) {
	c := w.call
	if c.Hold != nil && isModelCall(c.Hold) {
		w.leaveToPool(c.Hold)
		if p, err := w.node.Pricer.Size(c.Hold); err != nil || p.Refusal().Cause != ratelimit.NoCause {
			return q, false
		}
	}
	q = *requestOf(c)
	if c.Hold != nil {
		q.Holds = ratelimit.Token
	}
	if w.stopOf(q.Tenant, q.Agent) != nil || w.policyOf(&q).Plan.PermitModel(&q) != nil {
		return q, false
	}
	d, err := w.replica.Buckets.Standing(w.node.Now(), &q)
	c.Answer = api.HoldDecision{Decision: d, Tokens: q.Tokens / ratelimit.Token}
	return q, err == nil && (d.Allowed || w.mayPass(now))
}

// counts reports whether the limit for which another call of the agent waits also counts a request.
func counts(other *waiting.Need, q *ratelimit.Request) bool {
	switch rule := other.Rule; {
	case rule == nil:
		return q.Amount(other.Unit, nil) > 0
	case rule.Scope == ratelimit.ScopeSession && other.Session != q.Session:
		return false
	default:
		return rule.AppliesTo(q) && q.AmountOf(rule) > 0
	}
}

// stateOf returns the state of one limit in a decision. A decision without a list describes the only
// limit of its agent.
func stateOf(d *ratelimit.Decision, name string) ratelimit.LimitState {
	if at := slices.IndexFunc(d.Limits, func(l ratelimit.LimitState) bool { return l.Rule.Label == name }); at >= 0 {
		return d.Limits[at]
	}
	return ratelimit.LimitState{
		Amount: d.Tokens, Capacity: d.Capacity, Remaining: d.Remaining, RetryAfter: d.RetryAfter,
		Reset: d.Reset, Window: d.Window, Next: d.Next, Fixed: d.Fixed,
	}
}

// untilAvailable returns the least time until a limit has the amounts of a call and of those ahead of
// it. A later time would deny a call that could pass.
//
// Take a sliding window of 10 in 20 s, of which 8 tokens return in 4 s and 2 in 20 s. A call for 1
// with 3 ahead passes in 4 s, although the window is full only in 20 s. With 12 ahead, it needs a
// token that one of those calls takes in 4 s, and that returns in 24 s.
func (s *Decider) untilAvailable(q ratelimit.Request, need *waiting.Need, l *ratelimit.LimitState, ahead int64) time.Duration {
	total := ahead + l.Amount
	missing := total - l.Remaining
	if missing <= 0 || l.Capacity == 0 || need.MayEndAnyMoment {
		return 0
	}
	after := func(first time.Duration, windows float64) time.Duration {
		return time.Duration(min(float64(first)+windows*float64(l.Window), float64(ratelimit.Never/2)))
	}
	switch {
	case l.Fixed:
		return after(l.Reset, float64((missing-1)/l.Capacity))
	case l.Next == 0:
		return after(0, float64(missing)/float64(l.Capacity))
	}
	windows := (total - 1) / l.Capacity
	first := time.Duration(0)
	if rest := total - windows*l.Capacity; rest > l.Remaining {
		first = max(l.Next, s.untilWindowHas(q, need, rest))
	}
	return after(first, float64(windows))
}

// untilWindowHas returns when a sliding window has an amount, or 0 if no request can state that amount.
func (s *Decider) untilWindowHas(q ratelimit.Request, need *waiting.Need, amount int64) time.Duration {
	q.Limits = nil // They are the memory of the call's answer.
	switch {
	case need.Rule != nil && need.Rule.Factors != nil:
		return 0
	case need.Unit == ratelimit.Requests:
		q.Calls, q.ModelCalls = amount, 0
	case need.Unit == ratelimit.Money:
		q.Money = amount
	default:
		q.Tokens = amount
	}
	d, _ := s.replica.Buckets.Standing(s.node.Now(), &q) // After an error, the time is 0.
	return stateOf(&d, need.Name).RetryAfter
}

// denyBehindOthers turns the preview of a call into its denial. An attempt could overtake the calls ahead.
func (w *waitingCall) denyBehindOthers(need *waiting.Need, expected time.Duration) {
	q, d := requestOf(w.call), &w.call.Answer
	if d.Allowed {
		state := stateOf(&d.Decision, need.Name)
		d.Allowed = false
		d.Decision.Cause = ratelimit.CauseQueue
		d.Policy, d.Binding, d.Unit = need.Name, need.Rule, need.Unit
		d.Decision.Tokens, d.Capacity, d.Remaining = state.Amount, state.Capacity, state.Remaining
		d.Reset, d.Window, d.Next, d.Fixed, d.Currency = state.Reset, state.Window, state.Next, state.Fixed, state.Currency
	}
	d.RetryAfter = max(expected, firstPoll)
	d.Detail = fmt.Sprintf("%s has earlier calls that wait for limit %s; try again in %s", q.Agent, need.Name, waitText(d.RetryAfter))
	if need.IsForCalls {
		d.Decision.Cause = ratelimit.CauseHolds
		d.RetryAfter = time.Second
		d.Detail = fmt.Sprintf("%s has to wait for open calls, as earlier calls do under limit %s", q.Agent, need.Name)
	}
	if w.call.Hold != nil && wantsMessage(w.call.Hold) {
		state := stateOf(&d.Decision, need.Name)
		w.describeDenial(w.call.Hold, d, &state)
	}
}

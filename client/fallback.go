package client

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/caller/fallback"
	"github.com/openclaw/clawd/ratelimit"
)

// outage decides for a middleware while no node answers. It is safe for concurrent use.
type outage struct {
	client *Client
	mode   Unavailable
	limit  *InlinePolicy

	restart fallback.Restart

	mu        sync.Mutex
	limits    fallback.Limits
	debts     map[debtor]debt
	nextProbe time.Time // zero unless there is an outage
}

// debtor has a session, because a limit for each session refuses a payment without one.
type debtor struct{ agent, session string }

// debt is what a middleware has granted to a debtor, and no node knows of.
type debt struct {
	tokens, calls int64
	period        fallback.Period
}

// The causes of a denial without a node.
const (
	// causeUnavailable means that only a node could decide.
	causeUnavailable wire.Cause = "unavailable"
	// causeFallback means that the agent has used what this process may grant.
	causeFallback wire.Cause = "fallback"
)

func newOutage(c *Client, options *MiddlewareOptions) *outage {
	limit := options.Limit
	o := &outage{client: c, mode: options.OnUnavailable, limit: limit, debts: make(map[debtor]debt)}
	o.limits.AllowsAll = o.mode == Allow
	o.limits.Stated = unused(limit)
	o.limits.UnknownCallsPerMinute = options.UnknownCallsPerMinute
	return o
}

// unused returns the limit of a middleware as a new agent has it, or nil if there is none.
func unused(limit *InlinePolicy) []wire.LimitState {
	if limit == nil {
		return nil
	}
	full := wire.Decision{Limit: limit.Capacity, Remaining: limit.Capacity}
	if isWindow(limit) {
		return asWindow(full, limit.IntervalSeconds.Float()).Limits
	}
	states := fallback.StatesOf(&full)
	if limit.RefillRate > 0 {
		states[0].WindowMS = int64(1000 * float64(limit.Capacity) * float64(limit.IntervalSeconds) / float64(limit.RefillRate))
	}
	return states
}

func isWindow(limit *InlinePolicy) bool {
	return limit != nil && (limit.Algorithm == ratelimit.FixedWindow || limit.Algorithm == ratelimit.SlidingWindow)
}

// asWindow describes the only limit of a decision as a sliding window. That also serves for a fixed
// window, whose beginning this process may not know: calls that fit into every window fit into the
// fixed ones, too.
func asWindow(d wire.Decision, seconds float64) wire.Decision {
	d.Limits = fallback.StatesOf(&d)
	d.Limits[0].WindowMS = int64(math.Ceil(seconds * 1000))
	d.Limits[0].NextTokenMS = max(d.NextTokenMS, 1)
	return d
}

// atMostOnceIn keeps the only limit of a decision from refilling faster than the node has said. The
// decision alone suggests that near the end of a fixed window. The node has rounded the seconds up.
func atMostOnceIn(d wire.Decision, seconds int64) wire.Decision {
	states := fallback.StatesOf(&d)
	if states[0].WindowMS > 0 && states[0].WindowMS < (seconds-1)*1000 {
		states[0].WindowMS = seconds * 1000
		d.Limits = states
	}
	return d
}

// described returns a node's decision with the length of its only limit's window.
func (o *outage) described(d *timedDecision) wire.Decision {
	if len(d.Limits) > 0 || d.Reason != "" {
		return d.Decision.Decision
	}
	if d.NextTokenMS == 0 && !isWindow(o.limit) {
		return atMostOnceIn(d.Decision.Decision, d.window)
	}
	seconds := float64(d.window)
	// The node rounds its window up to whole seconds. A window that differs by more belongs to a stored policy.
	if o.limit != nil && (seconds == 0 || seconds == math.Ceil(o.limit.IntervalSeconds.Float())) {
		seconds = o.limit.IntervalSeconds.Float()
	}
	return asWindow(d.Decision.Decision, max(seconds, float64(d.ResetMS)/1000))
}

func (o *outage) mayAsk(now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if now.Before(o.nextProbe) {
		return false
	}
	if !o.nextProbe.IsZero() {
		o.nextProbe = now.Add(probePause)
	}
	return true
}

func (o *outage) begin(now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.nextProbe.IsZero() {
		o.restart.Begin(now)
	}
	o.nextProbe = now.Add(probePause)
}

// learn remembers the decision of a node. That ends an outage, so the debts are reported.
func (o *outage) learn(agent string, answer *timedDecision, now time.Time) {
	d := o.described(answer)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.nextProbe = time.Time{}
	o.limits.Observe(agent, &d, now)
	o.reportDebtsLocked()
}

func (o *outage) reportDebtsLocked() {
	if len(o.debts) == 0 {
		return
	}
	var uncounted int64
	for who, owed := range o.debts {
		if !o.client.t.background.add(o.payment(who, owed)) {
			uncounted += owed.calls
		}
	}
	if uncounted > 0 {
		slog.Error("clawd does not count some calls of an outage, because the client had no room for their reports", "calls", uncounted)
	}
	clear(o.debts)
	o.client.t.background.indebted.Delete(o)
}

// reportDebts starts the reports of all middlewares that have had no answer since an outage.
func (c *Client) reportDebts() {
	for key := range c.t.background.indebted.Range {
		if o, isOutage := key.(*outage); isOutage {
			o.mu.Lock()
			o.reportDebtsLocked()
			o.mu.Unlock()
		}
	}
}

// payment reports a debt, with the time of its calls. A node never denies such a report.
func (o *outage) payment(who debtor, owed debt) report {
	requests := min(owed.calls, wire.MaxRequests)
	check := BatchCheck{Agent: who.agent, Tokens: &owed.tokens, Policy: o.limit, Session: who.session, Amounts: &Amounts{Requests: &requests}}
	key := rand.Text()
	return func(ctx context.Context) error {
		if owed.tokens <= 0 {
			return nil
		}
		ctx = fallback.WithPeriod(WithIdempotencyKey(ctx, key), owed.period)
		result, err := o.client.Agents.ConsumeBatch(ctx, BatchRequest{Checks: []BatchCheck{check}})
		if err != nil && !errors.Is(err, ErrInvalid) {
			return err
		}
		if !result.Allowed {
			slog.ErrorContext(ctx, "clawd does not count some tokens of an outage, because a node has refused their report",
				"agent", who.agent, "tokens", owed.tokens, "error", err)
		}
		return nil
	}
}

// decide also reports whether a denial is only for want of a node. A call whose report would have no
// room is not granted.
func (o *outage) decide(who debtor, need fallback.Amounts, now time.Time) (d timedDecision, needsNode bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	d.RetryAfterMS = probePause.Milliseconds()
	if o.limits.IsStopped(who.agent) {
		d.Cause = wire.CauseStopped
		return d, false
	}
	d.Cause = causeUnavailable
	owed, isIndebted := o.debts[who]
	hasRoom := isIndebted || len(o.debts) < fallback.MaxAgents
	if o.mode == Deny || !hasRoom {
		return d, false
	}
	switch verdict, _ := o.limits.Decide(who.agent, need, now); {
	case verdict.NeedsNode():
		return d, true
	case verdict != fallback.Granted:
		d.Cause = causeFallback
		return d, false
	}
	if len(o.debts) == 0 {
		o.client.t.background.indebted.Store(o, nil)
	}
	owed.tokens += need.Tokens
	owed.calls++
	owed.period.Add(now)
	o.debts[who] = owed
	var granted timedDecision
	granted.Allowed = true
	return granted, false
}

// freeSlot ends a request that decide has admitted with a slot.
func (o *outage) freeSlot(agent string, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.limits.Settle(agent, fallback.Amounts{Slots: 1}, fallback.Amounts{}, now)
}

// replaceEstimate counts the usage of a request instead of the tokens that decide has granted. They
// are no debt any more, because the event of the usage takes from the limits.
func (o *outage) replaceEstimate(who debtor, tokens int64, usage *HoldUsage, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	owed := o.debts[who]
	owed.tokens -= tokens
	owed.calls = max(owed.calls-1, 0)
	o.debts[who] = owed
	if owed.tokens <= 0 {
		delete(o.debts, who)
	}
	used := fallback.Amounts{Input: int64(usage.InputTokens), Output: int64(usage.OutputTokens)}
	used.Tokens = used.Input + used.Output
	o.limits.Settle(who.agent, fallback.Amounts{Tokens: tokens}, used, now)
}

// Package fallback decides calls while no node answers. It grants half of each limit that the last
// decision of a node has listed, and leaves paid calls under a limit of money to the nodes.
//
// Limits reads no clock, and is not safe for concurrent use.
package fallback

import (
	"bytes"
	"slices"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/format/wirejson"
	"github.com/openclaw/clawd/ratelimit"
)

// MaxAgents bounds the agents whose limits are remembered.
const MaxAgents = 10_000

// maxCallsPerMinute keeps a stated limit within the range of a quantity.
const maxCallsPerMinute = 1_000_000_000

// unknownWait is the advice for a call that can pass at any moment, as when a slot becomes free.
const unknownWait = time.Second

// Amounts are what a call takes. Input and Output are parts of Tokens; without either, all tokens
// count in each class.
type Amounts struct {
	Tokens, Input, Output int64
	Requests, Slots       int64
	// IsPaid reports that the call may cost money, as any reservation does that is not known to be free.
	IsPaid bool
}

func (a Amounts) of(unit ratelimit.Unit) int64 {
	switch unit {
	case ratelimit.Requests:
		return a.Requests
	case ratelimit.Concurrency:
		return a.Slots
	case ratelimit.InputTokens, ratelimit.CachedTokens:
		return a.Tokens - a.Output
	case ratelimit.OutputTokens:
		return a.Tokens - a.Input
	}
	return a.Tokens
}

// Limits has the last decision about each agent. The zero value is empty.
type Limits struct {
	// AllowsAll makes Decide grant every call, except of a stopped agent or under a strict limit.
	AllowsAll bool
	// Stated are the unused limits that the program states for every agent, if it does.
	Stated []wire.LimitState
	// UnknownCallsPerMinute is the limit of each agent about which no node has decided, unless there
	// are Stated limits. With 0, such an agent is denied.
	UnknownCallsPerMinute int64

	agents  recent[agent]
	unknown recent[agent] // apart from agents, so that new names displace no stopped agent
	groups  recent[bucket]
}

type agent struct {
	decision wire.Decision
	unread   []byte // a newer decision, as JSON
	stopped  bool
	seen     time.Time
	windowMS int64 // the length of a single sliding window, which only a grant shows
	buckets  recent[bucket]
	// limitsMoney outlasts later decisions, which omit the limits of other models and of sessions.
	limitsMoney bool
}

func hasMoney(limits []wire.LimitState) bool {
	return slices.ContainsFunc(limits, func(s wire.LimitState) bool { return s.Unit == ratelimit.Money && !s.Shadow && !s.Flagged })
}

// Observe remembers the decision of a node.
func (f *Limits) Observe(name string, d *wire.Decision, now time.Time) {
	known := f.find(name)
	a := f.agents.use(name)
	a.stopped = d.Reason != ""
	a.limitsMoney = a.limitsMoney || hasMoney(d.Limits)
	omitsLimits := known != nil && len(known.decision.Limits) > 0 && len(d.Limits) == 0
	if d.Allowed || !omitsLimits {
		windowMS := a.windowMS
		a.windowMS = 0
		if !d.Allowed && known != nil && known.decision.NextTokenMS > 0 {
			a.windowMS = max(windowMS, known.decision.ResetMS)
		}
		a.decision = *d
		a.seen = now
	}
}

// ObserveGrant is Observe for the JSON of a grant, which is usually decoded only in an outage.
func (f *Limits) ObserveGrant(name string, decision []byte, now time.Time) {
	a := f.agents.use(name)
	a.unread = decision
	a.windowMS = 0
	a.stopped = false
	a.seen = now
	if !a.limitsMoney && bytes.Contains(decision, []byte(`"unit":"money"`)) {
		a.limitsMoney = hasMoney(f.find(name).decision.Limits)
	}
}

func (f *Limits) find(name string) *agent {
	a := f.agents.get(name)
	if a != nil && a.unread != nil {
		a.decision = wire.Decision{}
		_ = wirejson.Unmarshal(a.unread, &a.decision) // After an error, the limit is 0.
		a.unread = nil
	}
	return a
}

// limitsOf returns the limits that apply to an agent in an outage, or nil if there are none.
func (f *Limits) limitsOf(name string, now time.Time) *agent {
	if a := f.find(name); a != nil {
		return a
	}
	if f.Stated == nil && f.UnknownCallsPerMinute <= 0 {
		return nil
	}
	a := f.unknown.use(name)
	if a.decision.Limits != nil {
		return a
	}
	a.seen = now
	a.decision.Limits = f.Stated
	if f.Stated == nil {
		// The program has stated the limit for this process, so all of it is the share.
		calls := ratelimit.WholeQuantity(int64(float64(min(f.UnknownCallsPerMinute, maxCallsPerMinute)) / share))
		a.decision.Limits = []wire.LimitState{{Unit: ratelimit.Requests, Limit: calls, Remaining: calls, WindowMS: time.Minute.Milliseconds()}}
	}
	return a
}

// IsStopped reports whether the last decision has said that an agent is stopped.
func (f *Limits) IsStopped(name string) bool {
	a := f.agents.get(name)
	return a != nil && a.stopped
}

// Verdict is the outcome of Decide.
type Verdict uint8

// The verdicts.
const (
	Granted Verdict = iota
	// Stopped means that an operator has stopped the agent.
	Stopped
	// Spent means that the agent has used what this process may grant.
	Spent
	// Strict means that the agent has a strict limit.
	Strict
	// Unknown means that no limit of the agent is known.
	Unknown
	// Paid means that the call may cost money under a limit of money. Each process would otherwise
	// grant its own share of the same budget.
	Paid
)

// NeedsNode reports whether only a node can decide about the call.
func (v Verdict) NeedsNode() bool { return v == Strict || v == Unknown || v == Paid }

// Decide takes the amounts of a granted call. With Spent, it also returns the time until the call
// can pass, or 0 if it never can.
func (f *Limits) Decide(name string, need Amounts, now time.Time) (Verdict, time.Duration) {
	known := f.find(name)
	switch {
	case known != nil && known.stopped:
		return Stopped, 0
	case known != nil && HasStrict(known.decision.Limits):
		return Strict, 0
	case f.AllowsAll:
		return Granted, 0
	case known != nil && known.limitsMoney && need.IsPaid:
		return Paid, 0
	}
	a := f.limitsOf(name, now)
	if a == nil {
		return Unknown, 0
	}
	var waits []time.Duration
	f.each(a, now, func(l *limit, b *bucket) {
		if amount := float64(need.of(l.unit)); amount > max(b.level, 0) {
			waits = append(waits, b.waitFor(l, amount))
		}
	})
	switch {
	case len(waits) == 0:
		f.Settle(name, Amounts{}, need, now)
		return Granted, 0
	case slices.Contains(waits, 0):
		return Spent, 0
	}
	return Spent, slices.Max(waits)
}

// HasStrict reports whether one of the limits is strict.
func HasStrict(limits []wire.LimitState) bool {
	return slices.ContainsFunc(limits, func(s wire.LimitState) bool { return s.Mode == ratelimit.ModeStrict })
}

// StatesOf lists the limits of a decision, also for an agent with a single bucket.
func StatesOf(d *wire.Decision) []wire.LimitState {
	if len(d.Limits) > 0 {
		return d.Limits
	}
	single := wire.LimitState{
		Unit: ratelimit.Tokens, Limit: ratelimit.WholeQuantity(d.Limit), Remaining: ratelimit.WholeQuantity(d.Remaining),
		ResetMS: d.ResetMS, WouldAllow: d.Allowed, NextTokenMS: d.NextTokenMS,
	}
	// Such a decision states no window, but the time in which the rest refills.
	if d.NextTokenMS > 0 { // After a grant, that is one whole sliding window.
		single.WindowMS = d.ResetMS
	} else if d.Limit > d.Remaining {
		single.WindowMS = int64(float64(d.ResetMS) * float64(d.Limit) / float64(d.Limit-d.Remaining))
	}
	return []wire.LimitState{single}
}

// each visits the refilled buckets of the limits that can deny a call of the agent.
func (f *Limits) each(a *agent, now time.Time, visit func(*limit, *bucket)) {
	for _, s := range StatesOf(&a.decision) {
		if s.Shadow || s.Flagged || s.Unit == ratelimit.Money {
			continue
		}
		buckets := &a.buckets
		if s.Scope == ratelimit.ScopeGroup {
			buckets = &f.groups
		}
		if s.NextTokenMS > 0 && len(a.decision.Limits) == 0 {
			s.WindowMS = max(s.WindowMS, a.windowMS)
		}
		l := limitOf(&s, a.seen)
		b := buckets.use(s.Policy + "/" + s.Name)
		b.advance(&l, now)
		visit(&l, b)
	}
}

// Settle replaces amounts that were taken by the used ones, into debt if necessary.
func (f *Limits) Settle(name string, taken, used Amounts, now time.Time) {
	if f.AllowsAll {
		return
	}
	if a := f.limitsOf(name, now); a != nil {
		f.each(a, now, func(l *limit, b *bucket) {
			b.add(l, float64(taken.of(l.unit)-used.of(l.unit)))
		})
	}
}

// Package fallback decides calls while no node answers. It grants half of each limit that the last
// decision of a node has listed.
//
// The package reads no clock. Limits is not safe for concurrent use.
package fallback

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/openclaw/clawd/api/wire"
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
}

func (a Amounts) of(unit ratelimit.Unit) int64 {
	switch unit {
	case ratelimit.Requests:
		return a.Requests
	case ratelimit.Concurrency:
		return a.Slots
	case ratelimit.Money:
		return 0
	case ratelimit.InputTokens, ratelimit.CachedTokens:
		return a.Tokens - a.Output
	case ratelimit.OutputTokens:
		return a.Tokens - a.Input
	}
	return a.Tokens
}

// Limits has the last decision about each agent. The zero value is empty.
type Limits struct {
	// UnknownCallsPerMinute is the limit of each agent about which no node has decided. With 0, such
	// an agent is denied.
	UnknownCallsPerMinute int64

	agents  map[string]*agent
	unknown map[string]*agent // apart from agents, so that new names displace no stopped agent
	groups  map[string]*bucket
}

type agent struct {
	decision wire.Decision
	unread   []byte // a newer decision, as JSON
	stopped  bool
	seen     time.Time
	windowMS int64 // the length of a single sliding window, which only a grant shows
	buckets  map[string]*bucket
}

// entry returns the value of a key, which it adds if necessary. In a map with MaxAgents entries, it
// first deletes any other key.
func entry[T any](m *map[string]*T, key string) *T {
	if found := (*m)[key]; found != nil {
		return found
	}
	if *m == nil {
		*m = make(map[string]*T)
	}
	for other := range *m {
		if len(*m) < MaxAgents {
			break
		}
		delete(*m, other)
	}
	(*m)[key] = new(T)
	return (*m)[key]
}

// Observe remembers the decision of a node.
func (f *Limits) Observe(name string, d *wire.Decision, now time.Time) {
	known := f.find(name)
	a := entry(&f.agents, name)
	a.stopped = d.Reason != ""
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

// ObserveGrant is Observe for the JSON of a grant, which is decoded only in an outage.
func (f *Limits) ObserveGrant(name string, decision []byte, now time.Time) {
	a := entry(&f.agents, name)
	a.unread = decision
	a.windowMS = 0
	a.stopped = false
	a.seen = now
}

func (f *Limits) find(name string) *agent {
	a := f.agents[name]
	if a != nil && a.unread != nil {
		a.decision = wire.Decision{}
		_ = json.Unmarshal(a.unread, &a.decision) // After an error, the limit is 0.
		a.unread = nil
	}
	return a
}

// limitsOf returns the limits that apply to an agent in an outage, or nil if there are none.
func (f *Limits) limitsOf(name string, now time.Time) *agent {
	if a := f.find(name); a != nil || f.UnknownCallsPerMinute <= 0 {
		return a
	}
	a := entry(&f.unknown, name)
	if a.decision.Limits == nil {
		// The program has stated the limit for this process, so all of it is the share.
		calls := ratelimit.WholeQuantity(int64(float64(min(f.UnknownCallsPerMinute, maxCallsPerMinute)) / share))
		a.decision.Limits = []wire.LimitState{{Unit: ratelimit.Requests, Limit: calls, Remaining: calls, WindowMS: time.Minute.Milliseconds()}}
		a.seen = now
	}
	return a
}

// HasLimits reports whether Take can decide about an agent.
func (f *Limits) HasLimits(name string) bool { return f.Knows(name) || f.UnknownCallsPerMinute > 0 }

// IsStopped reports whether the last decision has said that an agent is stopped.
func (f *Limits) IsStopped(name string) bool { return f.Knows(name) && f.agents[name].stopped }

// Knows reports whether there is a decision about an agent.
func (f *Limits) Knows(name string) bool { return f.agents[name] != nil }

// NeedsNode reports whether an agent is stopped or has a strict limit.
func (f *Limits) NeedsNode(name string) bool {
	a := f.find(name)
	return a != nil && (a.stopped || HasStrict(a.decision.Limits))
}

// HasStrict reports whether one of the limits is strict.
func HasStrict(limits []wire.LimitState) bool {
	return slices.ContainsFunc(limits, func(s wire.LimitState) bool { return s.Mode == ratelimit.ModeStrict })
}

// LimitsMoney reports whether an agent has a limit of money.
func (f *Limits) LimitsMoney(name string) bool {
	a := f.find(name)
	return a != nil && slices.ContainsFunc(a.decision.Limits, func(s wire.LimitState) bool { return s.Unit == ratelimit.Money && !s.Shadow })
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
func (f *Limits) each(a *agent, now time.Time, visit func(*wire.LimitState, *limit, *bucket)) {
	for _, s := range StatesOf(&a.decision) {
		if s.Shadow || s.Flagged {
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
		b := entry(buckets, s.Policy+"/"+s.Name)
		b.advance(&l, now)
		visit(&s, &l, b)
	}
}

// Take takes the amounts from all limits of an agent, or from none. A denial returns the time until
// the call can pass, or 0 if it never can. An agent without HasLimits is denied.
func (f *Limits) Take(name string, need Amounts, now time.Time) (allowed bool, wait time.Duration) {
	a := f.limitsOf(name, now)
	if a == nil {
		return false, unknownWait
	}
	var waits []time.Duration
	f.each(a, now, func(s *wire.LimitState, l *limit, b *bucket) {
		amount := float64(need.of(l.unit))
		if s.Unit == ratelimit.Money && !s.WouldAllow {
			waits = append(waits, unknownWait) // Only a node knows what the call costs.
		} else if amount > max(b.level, 0) {
			waits = append(waits, b.waitFor(l, amount))
		}
	})
	switch {
	case len(waits) == 0:
		f.Settle(name, Amounts{}, need, now)
		return true, 0
	case slices.Contains(waits, 0):
		return false, 0
	}
	return false, slices.Max(waits)
}

// Settle replaces amounts that were taken by the used ones, into debt if necessary.
func (f *Limits) Settle(name string, taken, used Amounts, now time.Time) {
	if a := f.limitsOf(name, now); a != nil {
		f.each(a, now, func(_ *wire.LimitState, l *limit, b *bucket) {
			b.add(l, float64(taken.of(l.unit)-used.of(l.unit)))
		})
	}
}

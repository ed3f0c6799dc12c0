package bucket

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/control"
	"github.com/openclaw/clawd/ratelimit"
)

// This file turns the checks of a request into the decision that the caller sees. A request has one
// debit for each of its limits: the amount that it takes, with the limit's size, what is left, and
// a verdict. The decision describes one limit, and lists the states of all if there are several.
//
// If the request is allowed, that limit is the one with the smallest fraction left. With 50 of 100
// tokens left of a rate, and 1,000 of 10,000 of a budget, it is the budget. A shadow limit and an
// idle limit, which is for other models, do not compete for that.
//
// These fields of a debit say what kind of limit it has:
//
//   - rule is nil for an agent's own bucket that limits nothing, and only counts the agent's total.
//   - c is the cell with the limit's bucket. It is nil for a limit on the number of open holds.
//   - period is set for a budget.
//   - c.policy.CountsOnly means that the bucket has no level. That is so for a budget, whose
//     remainder follows from its total, and for a strict limit.
//   - rights is set if this node cannot admit the amount from its rights.
//
// The verdict is fits or denied, or one of three that let a request pass beyond the limit: flagged
// (as debt), throttled (within a slower rate) and shadowed (by a shadow limit).

// answer fills in a decision from checked debits. It shows the limit that denied, else the one with the smallest fraction left.
func (t *Table) answer(debits []debit, now crdt.Instant, q *ratelimit.Request, denier *debit, out *ratelimit.Decision) {
	*out = ratelimit.Decision{Allowed: denier == nil, Limits: q.Limits[:0]}
	isSingle := len(debits) == 1 && debits[0].single()
	shown := denier
	least := math.Inf(1)
	for i := range debits {
		d := &debits[i]
		if d.rule == nil {
			continue
		}
		if denier == nil && !d.rule.Shadow && d.decides() {
			if part := float64(d.left) / float64(d.size); part < least {
				least, shown = part, d
			}
		}
		if !isSingle { // the decision itself is the state of a single limit
			out.Limits = slices.Grow(out.Limits, len(debits)-i)
			out.Limits = append(out.Limits, t.stateOf(d, now, q.Tenant, denier != nil))
		}
	}
	if shown == nil {
		shown = firstRule(debits)
	}
	if shown == nil { // all limits are for other models, or the policy has none and its parents were deleted
		out.Tokens = q.Tokens
		out.Capacity = ratelimit.MaxTokens * ratelimit.Token
		out.Remaining = ratelimit.MaxTokens * ratelimit.Token
		return
	}
	out.Policy = shown.rule.Label
	out.Unit = shown.rule.Unit
	out.Tokens = shown.amount
	out.Currency = t.currencyOf(q.Tenant, shown.rule)
	out.Capacity, out.Remaining = shown.size, max(shown.left, 0)
	out.Reset, out.Window, out.Fixed = t.resetOf(shown, now), windowOf(shown), shown.isFixed()
	out.Next = shown.timeToNext()
	if denier == nil {
		return
	}
	out.Cause = denier.cause()
	out.RetryAfter = denier.wait
	if denier.fullPool != nil {
		out.Pool = denier.fullPool.Name()
	}
	if !isSingle {
		out.Binding = denier.rule
	}
}

// cause returns why a debit is denied. fullPool is a pool that denies what the limit itself allows.
// A closed rule has the size 0, and denies every call. A lack of rights is a cause of its own only
// under a budget.
func (d *debit) cause() ratelimit.Cause {
	switch {
	case d.fullPool != nil:
		return ratelimit.CausePool
	case d.rule.Closed():
		return ratelimit.CauseTooLarge
	case d.rule.Budget == nil:
		return ratelimit.CauseRate
	case d.rights != nil:
		return ratelimit.CauseRights
	case d.isCrowded:
		return ratelimit.CauseHolds
	}
	return ratelimit.CauseBudget
}

// isFixed reports whether the limit refills at once, at the end of each window.
func (d *debit) isFixed() bool { return d.period != nil || (d.c != nil && d.c.limit().Period > 0) }

// timeToNext is the time until a sliding window has a further unit, and 0 for other limits.
func (d *debit) timeToNext() time.Duration {
	if d.c == nil || !d.c.slides() || d.c.policy.CountsOnly {
		return 0
	}
	unit := int64(ratelimit.Token)
	if d.unit() == ratelimit.Money {
		unit = 1
	}
	return d.c.bucket.TimeToNext(d.c.limit(), unit)
}

// single reports whether the policy of the debit has no other limit.
func (d *debit) single() bool { return d.c != nil && d.c.policy.Single }

// decides reports whether a debit has a limit that can deny the request. The balance of a wallet decides for its allowance.
func (d *debit) decides() bool { return d.rule != nil && !d.idle && !d.rule.IsAllowance() }

func firstRule(debits []debit) *debit {
	for i := range debits {
		if debits[i].decides() {
			return &debits[i]
		}
	}
	return nil
}

// currencyOf returns the currency of a limit of money, and "" for any other.
func (t *Table) currencyOf(tenant string, rule *ratelimit.Rule) string {
	switch {
	case rule.Unit != ratelimit.Money:
		return ""
	case t.opts.Currency == nil:
		return ratelimit.DefaultCurrency
	}
	return cmp.Or(t.opts.Currency(tenant), ratelimit.DefaultCurrency)
}

func (t *Table) stateOf(d *debit, now crdt.Instant, tenant string, isDenied bool) ratelimit.LimitState {
	s := ratelimit.LimitState{
		Rule: d.rule, Amount: d.amount, Capacity: d.size, Left: d.left, Remaining: max(d.left, 0), Reset: t.resetOf(d, now),
		RetryAfter: d.wait, WouldAllow: d.verdict == fits || d.verdict == throttled || d.verdict == flagged,
		Currency: t.currencyOf(tenant, d.rule),
	}
	if d.rule.Unit != ratelimit.Concurrency && !d.rule.Prepaid() && !d.rule.PerRun() {
		s.Window = windowOf(d)
		s.Fixed = d.isFixed()
		s.Next = d.timeToNext()
	}
	if !isDenied {
		s.Flagged = d.verdict == flagged
		s.Throttled = d.verdict == throttled
		s.ShadowDenied = d.verdict == shadowed
	}
	s.Held, s.LacksRights = d.held, d.rights != nil
	if d.rights != nil {
		// Closed rights mean that this node has no part of the limit at present, whatever is left
		// of it.
		if s.NoRights = d.rights.Closed(); !s.NoRights {
			s.Elsewhere = d.rights.Elsewhere()
		}
	}
	if len(d.rule.WarnAt) > 0 && d.c != nil {
		s.Warned, s.Crossed = d.warned()
	}
	if d.period != nil {
		s.ToppedUp, s.FirstDenial = d.c.toppedUp(), d.isFirstDenial()
		s.Reading, s.Earlier = d.readings(now)
		s.Room = d.room
	}
	return s
}

// resetOf is the time until all of a limit is available again.
func (t *Table) resetOf(d *debit, now crdt.Instant) time.Duration {
	switch {
	case d.rule.Prepaid(), d.rule.PerRun():
		return 0 // no amount returns
	case d.period != nil:
		return time.Duration(max(d.period.End-now.Wall, 0)) * time.Millisecond
	case d.c != nil && d.c.policy.Strict:
		return ceilMillis(d.c.limit().TimeFor(d.size - d.left))
	case d.c == nil || d.c.policy.CountsOnly:
		return d.wait
	}
	return d.c.bucket.TimeToReset(now.Mono, d.c.limit(), t.View())
}

// windowOf is the time in which a whole limit refills. Some limits have no such time, and show a
// fixed one. A prepaid balance and the budget of a run show the pause of a stopped agent, and a limit
// on the number of open holds shows a second.
func windowOf(d *debit) time.Duration {
	switch {
	case d.rule.Prepaid(), d.rule.PerRun():
		return control.StopPause
	case d.period != nil:
		return time.Duration(d.period.End-d.period.Start) * time.Millisecond
	case d.c != nil && d.c.policy.Strict:
		return d.c.limit().TimeToFill()
	case d.c == nil || d.c.policy.CountsOnly:
		return time.Second
	}
	return d.c.limit().TimeToFill()
}

package bucket

import (
	"math"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// answer fills in a decision from checked debits. It shows the limit that denied, else the one with the smallest fraction left.
func (t *Table) answer(debits []debit, now crdt.Instant, q *ratelimit.Request, denier *debit, out *ratelimit.Decision) {
	*out = ratelimit.Decision{Allowed: denier == nil, Limits: q.Limits[:0]}
	shown := denier
	least := math.Inf(1)
	for i := range debits {
		d := &debits[i]
		if d.rule == nil {
			continue
		}
		if denier == nil && !d.rule.Shadow {
			if part := float64(d.left) / float64(d.size); part < least {
				least, shown = part, d
			}
		}
		if !d.single() { // the decision itself is the state of a single limit
			out.Limits = append(out.Limits, t.stateOf(d, now, denier != nil))
		}
	}
	if shown == nil {
		shown = firstRule(debits)
	}
	if shown == nil { // the parents of the policy were deleted, and it has no limit itself
		out.Tokens, out.Capacity, out.Remaining = q.Tokens, ratelimit.MaxTokens*ratelimit.Token, ratelimit.MaxTokens*ratelimit.Token
		return
	}
	out.Policy, out.Unit, out.Tokens = shown.rule.Label, shown.rule.Unit, shown.amount
	out.Capacity, out.Remaining = shown.size, max(shown.left, 0)
	out.Reset, out.Window, out.Fixed = t.resetOf(shown, now), windowOf(shown), shown.period != nil
	out.Fixed = out.Fixed || shown.c != nil && shown.c.limit().Period > 0
	if denier == nil {
		return
	}
	if out.RetryAfter = denier.wait; !denier.single() {
		out.Binding = denier.rule
	}
}

// single reports whether the agent has no other limit.
func (d *debit) single() bool { return d.c != nil && d.c.policy.Single }

func firstRule(debits []debit) *debit {
	for i := range debits {
		if debits[i].rule != nil {
			return &debits[i]
		}
	}
	return nil
}

func (t *Table) stateOf(d *debit, now crdt.Instant, isDenied bool) ratelimit.LimitState {
	s := ratelimit.LimitState{
		Rule: d.rule, Amount: d.amount, Capacity: d.size, Left: d.left, Remaining: max(d.left, 0), Reset: t.resetOf(d, now),
		RetryAfter: d.wait, WouldAllow: d.verdict == fits || d.verdict == throttled || d.verdict == flagged,
	}
	if !isDenied {
		s.Flagged, s.Throttled, s.ShadowDenied = d.verdict == flagged, d.verdict == throttled, d.verdict == shadowed
	}
	s.Held, s.LacksRights = d.held, d.rights != nil
	if d.rights != nil {
		if s.NoRights = d.rights.closed(); !s.NoRights {
			s.Elsewhere = d.rights.elsewhere
		}
	}
	if len(d.rule.WarnAt) > 0 && d.c != nil {
		s.Warned, s.Crossed = d.warned()
	}
	if d.period != nil {
		s.Reading = ratelimit.Reading{At: now.Wall, Spent: d.size - d.left}
		s.Earlier = d.observe(s.Reading)
	}
	return s
}

// observe updates the trend of a budget and returns its earlier reading. To save memory, only budgets with warnings have one.
func (d *debit) observe(now ratelimit.Reading) ratelimit.Reading {
	if len(d.rule.WarnAt) == 0 || d.c == nil {
		return ratelimit.Reading{}
	}
	r := d.c.needExtra()
	if r.trend == nil {
		r.trend = new(ratelimit.Trend)
	}
	return r.trend.Observe(now, d.period)
}

// resetOf is the time until all of a limit is available again.
func (t *Table) resetOf(d *debit, now crdt.Instant) time.Duration {
	switch {
	case d.period != nil:
		return time.Duration(max(d.period.End-now.Wall, 0)) * time.Millisecond
	case d.c != nil && d.c.policy.Strict:
		return ceilMillis(d.c.limit().TimeFor(d.size - d.left))
	case d.c == nil || d.c.policy.CountsOnly:
		return d.wait
	}
	return d.c.bucket.TimeToReset(now.Mono, d.c.limit(), t.view.Load())
}

// windowOf is the time in which a whole limit refills.
func windowOf(d *debit) time.Duration {
	switch {
	case d.period != nil:
		return time.Duration(d.period.End-d.period.Start) * time.Millisecond
	case d.c != nil && d.c.policy.Strict:
		return d.c.limit().TimeToFill()
	case d.c == nil || d.c.policy.CountsOnly:
		return time.Second
	}
	return d.c.limit().TimeToFill()
}

// warned returns the largest fraction of WarnAt that is consumed, and whether that is new since the last check. A budget
// warns once per period. A refilling limit warns again after its consumption has fallen below half of the first
// fraction. A limit whose size has changed warns again at once.
func (d *debit) warned() (at ratelimit.Decimal, crossed bool) {
	used := d.size - d.left - d.held // a hold may be many times what its call uses
	n := uint8(0)
	for int(n) < len(d.rule.WarnAt) && used >= d.rule.WarnAt[n] {
		n++
	}
	had := d.c.extra().warnings
	changed := had.given > 0 && had.of != d.rule.Size
	if changed {
		had.given = 0
	}
	switch {
	case n > had.given:
		d.c.needExtra().warnings = warnings{n, d.rule.Size}
		crossed = true
	case changed, n == 0 && had.given > 0 && d.period == nil && used < d.rule.WarnAt[0]/2:
		d.c.needExtra().warnings = warnings{}
	}
	if n == 0 {
		return 0, false
	}
	return d.rule.Warnings[n-1], crossed
}

// warnings are those that were given for a limit.
type warnings struct {
	given uint8 // number of fractions
	of    int64 // size of the limit at that time
}

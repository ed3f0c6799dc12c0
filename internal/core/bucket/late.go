package bucket

import (
	"errors"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/ratelimit"
)

// This file books usage that reaches the node late. A budget takes all of it, in the period of its
// calls. A rate takes only what it has not refilled since; see ratelimit.Age. The rate's row gets at most
// that amount, because peers charge whatever a row gains as new usage.

// hasRate reports whether the limit of a debit refills.
func (d *debit) hasRate() bool {
	return d.rule != nil && d.rule.Budget == nil && d.c.limit().RateNum > 0
}

// withoutRefilled lowers the debits of late usage to what their limits still take. It removes the
// debit of a rate that has forgotten the usage, so that no later correction reaches that rate.
func withoutRefilled(debits []debit, now crdt.Instant, age ratelimit.Age) []debit {
	if age.First == 0 {
		return debits
	}
	for i := range debits {
		if d := &debits[i]; d.hasRate() {
			d.amount = d.c.limit().StillOwed(d.amount, age, now.Wall)
		}
	}
	return slices.DeleteFunc(debits, func(d debit) bool {
		return d.hasRate() && d.amount == 0 && !d.c.limit().Remembers(age, now.Wall)
	})
}

// earlierPart is what the calls of a report have used of a budget before the period of their last call.
type earlierPart struct {
	rule   *ratelimit.Rule
	amount int64
	at     int64 // in the period before, unix ms
}

// cutEarlierParts lowers the debits of budgets to the share of their periods in the time of the calls.
// Suppose that 900 tokens were used from 23:00 to 00:30. The new day then takes 300.
func cutEarlierParts(debits []debit, now crdt.Instant, age ratelimit.Age) (parts []earlierPart) {
	first, span := now.Wall-age.First.Milliseconds(), (age.First - age.Last).Milliseconds()
	for i := range debits {
		d := &debits[i]
		beganEarlier := span > 0 && d.period != nil && first < d.period.Start
		if beganEarlier && d.amount > 0 {
			part := earlierPart{d.rule, escrow.MulDiv(d.amount, min(d.period.Start-first, span), span), d.period.Start - 1}
			d.amount -= part.amount
			parts = append(parts, part)
		}
	}
	return parts
}

// chargeEarlierParts takes the result of cutEarlierParts, after the buckets of the debits are unlocked.
func (t *Table) chargeEarlierParts(now crdt.Instant, q ratelimit.Request, parts []earlierPart) (taken []ratelimit.Effect, err error) {
	for _, part := range parts {
		q.Occurred = part.at
		effect, err := t.effectOn(now, &q, part.rule)
		if err != nil {
			return nil, err
		}
		effect.Tokens = part.amount
		taken = append(taken, effect)
	}
	return taken, t.Apply(now, taken)
}

// chargeLateLocked takes a debit of usage that has already happened. Afterwards, d.amount is what the
// row has gained.
func (t *Table) chargeLateLocked(d *debit, now crdt.Instant, q *ratelimit.Request, view *ratelimit.View) {
	whole := d.amount
	if q.IsReport && len(view.Peers) > 0 {
		d.amount -= t.chargeWithoutRowLocked(d, now, q.Age, view)
	}
	if d.amount > 0 {
		t.debitLocked(d.sh, d.c, now, d.amount, view)
	}
	if q.Age.First > 0 && !d.c.policy.CountsOnly {
		d.c.bucket.Backdate(whole, q.Age, d.c.limit())
	}
}

// chargeWithoutRowLocked takes the part of a report that the peers must not hear of, and returns it.
//
// A peer's sliding window would keep the reported calls for a whole window from now. Suppose that a
// customer has used 70 % of its limit during an outage, and goes on at that pace. The peer would count
// 100 % before half a window has passed, and deny it. So only this node, which knows the time of the
// calls, counts those that have stayed within the limit's average rate. The row gets any calls beyond
// that rate, and all calls if the window lacks room for them. The peers thus miss at most one limit of
// each node, and for at most one window.
func (t *Table) chargeWithoutRowLocked(d *debit, now crdt.Instant, age ratelimit.Age, view *ratelimit.View) int64 {
	c := d.c
	if c.policy.CountsOnly || !c.slides() {
		return 0
	}
	n := c.limit().WithinAverageRate(d.amount, age)
	if n == 0 || !c.bucket.Admit(now.Mono, c.limit(), view, n) {
		return 0
	}
	if c.policy.Inline {
		t.editor.shareLocked(d.sh, c, now, n)
	}
	t.noteChangeLocked(d.sh, c, now, true)
	t.Cells.markDirtyLocked(d.sh, c)
	return n
}

// bookReports is ConsumeBatch for calls that a client has granted without a node. Those calls have
// happened, so neither a limit nor a stop denies them. After an error, the caller reverts effects.
func (t *Table) bookReports(
	now crdt.Instant, qs []ratelimit.Request, effects *[]ratelimit.Effect, outs []Outcome,
) (BatchOutcome, error) {
	b := BatchOutcome{Allowed: true, Binding: -1}
	for i := range qs {
		outs[i] = Outcome{}
		taken, err := t.charge(commit.Tx{Now: now}, &qs[i], nil)
		if effects != nil {
			*effects = append(*effects, taken...)
		}
		if err == nil {
			q := qs[i]
			q.Age = ratelimit.Age{} // The answer is about the present periods.
			err = t.answerReport(now, &q, &outs[i])
		}
		if err != nil {
			return b, &BatchError{i, err}
		}
		b.Wait = b.Wait.Join(outs[i].Wait)
	}
	return b, nil
}

// answerReport describes the limits that have just booked a report.
func (t *Table) answerReport(now crdt.Instant, q *ratelimit.Request, out *Outcome) error {
	var space [usualDebits]debit
	l, debits, err := t.lockLimits(space[:0], now, q, allLimits|admitted|happened)
	if errors.Is(err, ErrTooManyInline) { // The limit has no bucket, so the answer promises nothing.
		out.Decision = ratelimit.Decision{Allowed: true, Policy: ratelimit.SourceInline, Tokens: q.Tokens, Capacity: q.Inline.Capacity}
		return nil
	}
	if err != nil {
		return err
	}
	defer l.unlock()
	debits = slices.DeleteFunc(debits, func(d debit) bool { return d.c == nil || d.idle })
	for i := range debits {
		d := &debits[i]
		// A debit of 0 only measures its limit.
		d.amount = 0
		d.unclassified = false
		if err := t.checkLocked(d, now, q); err != nil {
			return err
		}
		out.Wait = out.Wait.Join(t.waitOf(d.c))
	}
	t.answer(debits, now, q, nil, &out.Decision)
	return nil
}

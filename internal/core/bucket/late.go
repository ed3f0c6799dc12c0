package bucket

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/ratelimit"
)

// This file books usage that reaches the node late. A budget takes all of it. A rate takes only
// what it has not refilled since; see ratelimit.Age. The rate's row gets that same amount, because
// peers charge whatever a row gains as new usage.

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

// backdate gives a debit that was just taken the time of its usage.
func (d *debit) backdate(age ratelimit.Age) {
	if age.First > 0 && !d.c.policy.CountsOnly {
		d.c.bucket.Backdate(d.amount, age, d.c.limit())
	}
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
			err = t.answerReport(now, &qs[i], &outs[i])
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
	l, debits, err := t.lockLimits(space[:0], now, q, allLimits|admitted)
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

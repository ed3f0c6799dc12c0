package bucket

import (
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/ratelimit"
)

// A call under a strict budget needs both the rights of this node and room according to the rows
// of all nodes, because a node can be in debt. Suppose that A, B and C have 100 tokens each of a
// budget of 300. A settlement charges A 130, B has spent 100, and C 70. C still has rights to 30
// until A has collected its debt. But the rows show 300, so C denies.
//
// A budget with rollover also gets what earlier periods have left. Each node moves only rights
// that it has in the earlier period, and at most its part of the rollover. The invariant is that a
// moved token leaves the earlier period: a clock may go back, and the token would then be spent in
// both.
//
// Suppose that the budget of 300 is daily, and that the rows show 240 for Monday. Tuesday then gets
// 60, of which A's part is 20. A has 15 left of Monday. It books them as used on Monday, and adds
// them to Tuesday, so its rights in both days together stay the same. The peers have the other 45,
// so A asks them for 5 of Monday's rights, and moves those at a later call.

// WithholdRests keeps the unused rest of certain holds from returning to the rights of this node.
// After a new division of the budgets, another node may still read that refund in the rows, and
// count it into its own part; see rights/counting.go. It applies to the holds that were opened
// until an instant, in mono ns. The value 0 ends it.
func (t *Table) WithholdRests(_ commit.Tx, openedUntil int64) { t.strict.withheld.Store(openedUntil) }

// WithholdsRests reports whether WithholdRests applies.
func (t *Table) WithholdsRests() bool { return t.strict.withheld.Load() != 0 }

// checkBudget denies what the rows do not allow. Rights alone would allow it if another node is in
// debt, after an overrun or because the budget was lowered.
//
// d is what the call takes from the budget. An amount that no period can ever allow is an error. An
// amount beyond d.left, the remainder according to the rows, is denied until the period ends. If
// the rows allow the amount and only this node's rights do not, the rollover may supply rights.
//
// checkBudget admits nothing. Unless it denies, the caller goes on to compare the amount with the
// rights, which then include what has rolled over.
func (t *Table) checkBudget(d *debit, s *escrow.Account, now crdt.Instant) error {
	switch most := d.measureBudget(); {
	case d.amount == 0:
	case d.amount > most:
		return &LimitError{Rule: d.rule}
	case d.amount > d.left:
		d.verdict, d.wait = denied, untilEnd(d.period, now)
	case d.amount > s.Left(now.Mono):
		return t.rollOver(d.sh, d.c, now)
	}
	return nil
}

func untilEnd(p *ratelimit.Period, now crdt.Instant) time.Duration { return p.Wait(now.Wall) }

// rollOver moves unused rights of earlier periods into the period of c, if that is the present
// one.
func (t *Table) rollOver(sh *shard, c *cell, now crdt.Instant) error {
	rule := c.policy.Rule
	if !rule.Budget.Rolls() {
		return nil
	}
	period := rule.Budget.Period(now.Wall)
	cells, err := t.periodCells(sh, c, period, now)
	// cells[0] is the present period, and cells[i+1] precedes cells[i]. The loop begins with the
	// oldest pair, so that rights can pass through several periods.
	//
	// receiving describes cells[i] with the periods before it, and before has what those have
	// spent. Budget.Left returns size + rollover − spent. With the size in the place of spent, that
	// is the rollover alone: 300 + 60 − 300 in the example above. The budget's bound on the
	// rollover is already applied.
	for i := len(cells) - 2; i >= 0; i-- {
		var before [ratelimit.MaxCarry]int64
		for j, earlier := range cells[i+1:] {
			before[j] = earlier.spent()
		}
		receiving := ratelimit.Period{Carry: len(cells) - 1 - i}
		copy(receiving.Before[:], period.Before[i:])
		carry := rule.Budget.Left(rule.Size, &receiving, rule.Size, &before)
		t.carry(sh, cells[i+1], cells[i], carry, now)
	}
	return err
}

// periodCells returns c and the buckets of the periods that carry something over to it, the latest
// first.
//
// Each period has a bucket of its own. Limit.Start in its key is the start of the period, or the
// second after a reset within the period. The result is empty if c is not the bucket that counts at
// present. It ends before a period that is forgiven, which means that the period ended before the
// last reset.
func (t *Table) periodCells(sh *shard, c *cell, period *ratelimit.Period, now crdt.Instant) ([]*cell, error) {
	rule, name := c.policy.Rule, c.appendKey(nil)
	sums := sumNames{t.binder.lastReset(rule, name)}
	key, err := crdt.ParseBucketKey(c.key())
	if err != nil || key.Limit.Start != sums.of(period) {
		return nil, err
	}
	_, hash := t.Cells.locate(name)
	cells := []*cell{c}
	for i := range period.Carry {
		if key.Limit.Start = sums.before(period, i); key.Limit.Start == forgiven {
			break
		}
		earlier, err := t.editor.cellLocked(sh, hash, key.Append(name[:1]), now, lookup{create: true})
		if err != nil {
			return nil, err
		}
		t.editor.bindIfDueLocked(sh, earlier, now)
		if !earlier.policy.Strict {
			break // the policy changes this very moment
		}
		cells = append(cells, earlier)
	}
	return cells, nil
}

// carry moves this node's part of what one period leaves to the next. whole is what the period
// leaves to all nodes, according to the rows. If other nodes have these rights, carry asks them.
//
// RollOver adds the same amount to what the earlier account has used and to the rights of the later
// one. It remembers what it has moved, so a further call moves only what the part still lacks. Late
// rows can make whole too large, but that creates no tokens, because RollOver moves no more than
// this node has left in the earlier period.
//
// The moved rights cannot be spent until the next flush has stored both cells. Otherwise, a crash
// would return spent rights to the earlier period.
func (t *Table) carry(sh *shard, earlier, later *cell, whole int64, now crdt.Instant) {
	from, to := t.binder.strictOf(earlier, now), t.binder.strictOf(later, now)
	moved, missing := to.RollOver(from, later.terms(), whole, t.node.NextFlush())
	if moved > 0 {
		t.Cells.markDirtyLocked(sh, earlier)
		t.Cells.markDirtyLocked(sh, later)
		t.node.RequestFlush()
	}
	if missing > 0 {
		t.askForDebt(earlier, from, now, missing)
	}
}

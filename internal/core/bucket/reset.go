package bucket

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/ratelimit"
)

// A reset fills the limits of an agent or of a team, on every node that receives it.
//
// A bucket that refills gets its full level. A budget has no level, but a sum of what the rows of
// all nodes have consumed in the period. Suppose that an agent has spent 900 of 1,000 tokens, and
// both A and B receive a reset. If each refunded the 900, the agent would have 1,900 left.
//
// So a reset begins a new sum under a key of its own, as a new period does. The nodes do not have
// to agree on an amount, rows from before the reset that arrive late count in the old sum, and the
// two resets grant one budget of 1,000.
//
// The cell of a budget or of a strict limit has no level (CountsOnly).

// ResetLimits fills the limits that count an agent alone. If the name is that of a team, or of another
// policy whose agents share limits, it also fills those. Rows and lifetime totals stay. The caller must
// not confirm the reset before the returned wait is over.
func (t *Table) ResetLimits(now crdt.Instant, tenant, name string) (wait commit.Wait, err error) {
	if shared := t.Policies().Table(tenant).Shared(name); len(shared) > 0 {
		if _, err := t.ResetShared(now, tenant, shared); err != nil {
			return commit.Wait{}, err
		}
	}
	return t.Epochs.ResetOwn(now, tenant, name)
}

// ResetShared fills the limits that the agents of one policy share. A rate gets a refund of what it
// lacks. Its bucket never exceeds its capacity, so it does not matter how many nodes do that.
func (t *Table) ResetShared(now crdt.Instant, tenant string, shared []*ratelimit.Rule) (wait commit.Wait, err error) {
	if wait, err = t.Epochs.ResetGroup(now, tenant, shared[0].Group); err != nil {
		return wait, err
	}
	for _, rule := range shared {
		if rule.Compiled.CountsOnly {
			continue
		}
		err := t.withLimit(now, &ratelimit.Request{Tenant: tenant}, &debit{rule: rule}, func(d *debit) {
			if !d.c.policy.CountsOnly { // else the policy is just changing
				t.giveBackLocked(d.sh, d.c, now, d.c.limit().Capacity-d.c.bucket.Level(now.Mono, d.c.limit(), t.View()), false)
			}
		})
		if err != nil {
			return commit.Wait{}, err
		}
	}
	return wait, nil
}

// forgives reports whether a row has consumption from before the last reset of the bucket. Such a
// row counts in the totals, but is not taken from the level. forgives ignores a reset that is dated
// in the future, which would otherwise forgive all rows until then.
//
// A late row may have consumption from both sides of the reset, and does not say how much. Suppose
// that an agent takes 500 tokens at A while enforcement is off and B is down, and 1 token
// afterwards. B forgives all 501. It may then admit one bucket too many, but it denies nobody for
// calls that an operator has allowed.
func (bn *binder) forgives(c *cell, now crdt.Instant, when rowTime) bool {
	reset := c.extra().reset
	if when.isLate { // The row may be from a waiver that has ended too long ago to fill the bucket.
		reset = max(reset, bn.lastWaiverOf(c).Reset)
	}
	if reset == 0 || reset.WallMS() > now.Wall+crdt.MaxSkew.Milliseconds() {
		return false
	}
	beganBefore := when.isLate && when.from < monoOf(now, reset.WallMS())
	return beganBefore || when.flushedMS < reset.WallMS()
}

// sumNames names the sums of a budget's periods, given the time of its last reset. The name of a
// sum is a time in unix seconds: the start of its period, or the second after a reset within that
// period.
type sumNames struct{ reset crdt.HLC }

// forgiven is the sum of a period that ended before the reset, which does not count any more.
const forgiven = -1

// of is the sum of the period that runs, 0 if there is none.
func (s sumNames) of(p *ratelimit.Period) int64 {
	if p == nil {
		return 0
	}
	return max(s.between(p.Start, p.End), p.Start/1000)
}

// before is the sum of the i-th period before p.
func (s sumNames) before(p *ratelimit.Period, i int) int64 {
	end := p.Start
	if i > 0 {
		end = p.Before[i-1]
	}
	return s.between(p.Before[i], end)
}

// between is the sum of the period from start to end, in unix ms.
//
// Suppose that a period runs from second 3,600 to second 7,200. Without a reset in it or after it,
// its sum is named 3,600. A reset at second 5,000.4 names it 5,001. A reset at second 7,199 or
// later gives forgiven, because 7,200 names the next period. While that period still runs,
// sumNames.of keeps the name 3,600 instead.
func (s sumNames) between(start, end int64) int64 {
	at := s.reset.WallMS()
	// Adding 1 keeps a reset in the first second of a period from reusing that period's name.
	next := at/1000 + 1
	switch {
	case s.reset == 0 || at < start:
		return start / 1000
	case next >= end/1000:
		return forgiven
	}
	return next
}

// followReset applies a reset once, and reports whether it did. A budget begins a new sum instead,
// see lastReset.
func (c *cell) followReset(now crdt.Instant, version crdt.HLC) bool {
	if version <= c.extra().reset {
		return false
	}
	if !c.policy.CountsOnly {
		c.bucket.ResetAsOf(now.Mono, monoOf(now, version.WallMS()), c.limit())
	} else if c.policy.Strict {
		c.setWholeLeft(now.Mono, c.limit().Capacity)
	}
	if s := c.strict(); s != nil {
		s.Reset(now.Mono)
	}
	c.needExtra().reset = version
	return true
}

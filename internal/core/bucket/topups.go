package bucket

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/control"
	"github.com/openclaw/clawd/ratelimit"
)

// budgetSize is the amount of a budget that the nodes divide, without the rollover.
func (c *cell) budgetSize() int64 { return c.policy.Rule.Size + c.addedTo(c.policy.Rule) }

// addedTo returns what a budget has beyond the size of its rule: top-ups, and the starting credit
// that its agent keeps of earlier policies. rule may be nil.
func (c *cell) addedTo(rule *ratelimit.Rule) int64 {
	if rule == nil {
		return c.toppedUp()
	}
	return c.toppedUp() + max(c.extra().keptCredit-rule.Size, 0)
}

// toppedUpStep is what top-ups add to reserveStep: a hundredth of what is left of them. A crash
// charges it, so it must not grow with all that a prepaid balance has ever received.
func (c *cell) toppedUpStep() uint64 {
	if c.extra().topUps == nil || c.policy.Rule == nil {
		return 0
	}
	return uint64(max(min(c.toppedUp(), c.budgetSize()-c.spent()), 0) / 100)
}

// TopUp adds an amount to the running period of a budget of q's agent, once for each ID. It
// returns the top-up that has the ID, and whether this call has added it. The caller must not
// confirm the top-up before the returned wait is over.
func (t *Table) TopUp(
	now crdt.Instant, q *ratelimit.Request, rule *ratelimit.Rule, id string, amount int64,
) (u control.TopUp, added bool, wait commit.Wait, err error) {
	if err := t.regs.Admit(now, q.Tenant); err != nil {
		return u, false, wait, err
	}
	tx := t.node.Begin(now)
	defer tx.End()
	budget := control.Budget{Tenant: q.Tenant, Currency: t.currencyOf(q.Tenant, rule), Rule: rule}
	err = t.withLimit(now, q, &debit{rule: rule, peeks: true}, func(d *debit) {
		u = control.TopUp{Bucket: []byte(d.c.key()), Amount: amount, Spent: d.c.spent(), At: now.Wall}
		budget.Period = d.period
		budget.Outlasting = d.c.extra().outlasting
	})
	if err != nil {
		return u, false, wait, err
	}
	u, added, err = t.TopUps.Put(tx, budget, id, u)
	if err != nil {
		return u, false, wait, err
	}
	return u, added, t.node.RequestFlush(), nil
}

// topUpsChanged gives a bucket its new sum of top-ups.
func (t *Table) topUpsChanged(tx commit.Tx, key string) {
	err := t.editor.edit(tx.Now, crdt.KindBucket, key, lookup{}, func(_ *shard, c *cell) bool {
		t.binder.bindTopUps(c)
		if s := c.strict(); s != nil {
			s.Invalidate()
		}
		return false
	})
	if err != nil {
		t.node.Store.Halt(err)
	}
}

func (c *cell) toppedUp() int64 { return c.extra().topUps.Plus(c.extra().outlasting) }

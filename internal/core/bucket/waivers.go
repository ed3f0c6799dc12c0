package bucket

import (
	"errors"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/ratelimit"
)

// This file applies waivers to decisions and buckets. A waiver turns the enforcement of limits off;
// package control stores it. A debit then passes although it exceeds the limit, and still counts.
//
// A rate limit can thus be in debt when the waiver ends, and would then deny its agent for calls
// that the operator has allowed. So fillAfterWaiver fills its bucket once. A budget keeps what was
// spent.

// checkLocked checks a debit against its limit. It takes nothing. If enforcement is off for the
// limit, a debit that exceeds it passes as debt.
func (t *Table) checkLocked(d *debit, now crdt.Instant, q *ratelimit.Request) error {
	err := t.checkLimitLocked(d, now, q)
	isRefused := d.verdict == denied || err != nil && errors.Is(err, ErrLimit)
	if !isRefused || !t.Waivers.Covers(q.Tenant, d.rule) {
		return err
	}
	d.verdict, d.wait = flagged, 0
	d.transfer, d.rights, d.awaitsFlush = nil, nil, false
	return nil
}

// isSingleLimitWaived reports whether enforcement is off for the only limit of an agent.
func (t *Table) isSingleLimitWaived(tenant string, c *cell) bool {
	return t.Waivers.AnyRuns() && t.Waivers.Covers(tenant, c.policy.Plan.Rules[0])
}

// waiverEnded makes every bucket bind its policy again, which calls fillAfterWaiver.
func (t *Table) waiverEnded(tx commit.Tx) {
	set, _ := t.Policies().With(tx.Now.Mono)
	t.SetPolicies(tx, set)
}

// fillAfterWaiver fills the bucket of a rate limit once after a waiver that has covered it.
func (bn *binder) fillAfterWaiver(c *cell, now crdt.Instant) {
	lastEnd := bn.waivers.LastEnd()
	if lastEnd == 0 || c.kind != crdt.KindBucket {
		return
	}
	rule := c.rule()
	if rule == nil || rule.Budget != nil || rule.Unit == ratelimit.Concurrency {
		return
	}
	// Nothing is left to do once the refill alone has repaid the largest debt, called the floor,
	// and has filled the bucket. With a capacity of 10 and a floor of 25, that takes 3.5 times as
	// long as one fill. The 2 stands for the fill itself, and for the remainder that the division
	// drops.
	limit := c.limit()
	fills := 2 + limit.FloorAmong(bn.view.Load().Members)/max(limit.Capacity, 1)
	if (now.Wall-lastEnd)/fills > limit.TimeToFill().Milliseconds() {
		return
	}
	// The end of a waiver acts as a reset, whose version all nodes derive from the waiver.
	// followReset applies each version once. The version is 0 if no ended waiver covers the limit.
	if k, err := crdt.ParseBucketKey(c.key()); err == nil {
		c.followReset(now, bn.waivers.ResetOf(k.Tenant, rule))
	}
}

// rule returns the limit whose level a bucket has, or nil if the bucket only counts for its agent.
// The bucket of a named limit has that limit as its Rule. An agent's own bucket has a Plan instead,
// which lists all limits of the agent, and Own finds the one that this bucket enforces.
func (c *cell) rule() *ratelimit.Rule {
	if c.policy.Rule != nil || c.policy.Plan == nil {
		return c.policy.Rule
	}
	for _, r := range c.policy.Plan.Rules {
		if r.Own() {
			return r
		}
	}
	return nil
}

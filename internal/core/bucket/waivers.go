package bucket

import (
	"errors"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/control"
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

// fillAfterWaiver fills the bucket of a rate limit once after a waiver that has covered it. It
// follows each binding of a cell, and each reading of a record.
//
// To do that only once, a cell keeps the version of the reset, which costs memory. So the fill ends
// when the refill has done the same. That is never certain for strict rights: their debt has no
// bound, and they do not refill while their node is down.
func (bn *binder) fillAfterWaiver(c *cell, now crdt.Instant) {
	lastEnd := bn.waivers.LastEnd()
	if lastEnd == 0 || !c.policy.Strict && bn.hasRefilledSince(c, now, lastEnd) {
		return
	}
	ending := bn.lastWaiverOf(c)
	if ending.Reset <= c.extra().reset {
		return
	}
	s := c.strict()
	hasStrictDebt := c.policy.Strict && s != nil && s.Left(now.Mono) < 0
	switch {
	case hasStrictDebt || !bn.hasRefilledSince(c, now, ending.NoticedMS):
		c.followReset(now, ending.Reset)
	case c.policy.Strict: // A later debt is not from the waiver.
		c.needExtra().reset = ending.Reset
	}
}

// hasRefilledSince reports whether the refill since a time has repaid the largest debt, called the
// floor, and has filled the bucket. With a capacity of 10 and a floor of 25, that takes 3.5 times as
// long as one fill.
func (bn *binder) hasRefilledSince(c *cell, now crdt.Instant, sinceMS int64) bool {
	limit := c.limit()
	// The 2 stands for the fill itself, and for the remainder that the division drops.
	fills := 2 + limit.FloorAmong(bn.view.Load().Members)/max(limit.Capacity, 1)
	return (now.Wall-sinceMS)/fills > limit.TimeToFill().Milliseconds()
}

// lastWaiverOf returns the end of the last waiver that has covered the rate limit of a bucket.
func (bn *binder) lastWaiverOf(c *cell) control.Ending {
	if bn.waivers.LastEnd() == 0 || c.kind != crdt.KindBucket {
		return control.Ending{}
	}
	rule := c.rule()
	if rule == nil || rule.Budget != nil || rule.Unit == ratelimit.Concurrency {
		return control.Ending{}
	}
	k, err := crdt.ParseBucketKey(c.key())
	if err != nil {
		return control.Ending{}
	}
	return bn.waivers.EndingOf(k.Tenant, rule)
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

package replica

import (
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// forgetOld deletes a cell without rows that is not needed any more: the bucket of a limit that is full again or whose period ended
// long ago, and usage sums older than any statement. An agent's own bucket keeps its lifetime total for ever; buckets of periods,
// sessions and days would accumulate.
func (t *cellTable) forgetOld(now Instant, kind crdt.Kind, key string) error {
	if kind == crdt.KindUsage {
		return t.forgetUsage(now, key)
	}
	if kind != crdt.KindBucket {
		return nil
	}
	k, err := crdt.ParseBucketKey(key)
	if err != nil || k.Limit.Scope == crdt.ScopeNone {
		return nil
	}
	return t.forgetCell(now, kind, key, func(c *cell) bool { return c.marks() == (reserveMarks{}) && t.forgettable(c, &k.Limit, now) })
}

// UsageLife is how long the usage sums of a day are kept. Statements reach back as far.
const UsageLife = 400 * 24 * time.Hour

// forgetUsage deletes a usage sum that is older than UsageLife.
func (t *cellTable) forgetUsage(now Instant, key string) error {
	k, err := crdt.ParseUsageKey(key)
	if err != nil || now.Wall-rating.DayStart(k.Day+1) < UsageLife.Milliseconds() {
		return nil
	}
	return t.forgetCell(now, crdt.KindUsage, key, func(*cell) bool { return true })
}

// forgetCell deletes a cell without rows if may allows it.
func (t *cellTable) forgetCell(now Instant, kind crdt.Kind, key string, may func(*cell) bool) error {
	name := appendCellKey(nil, kind, key)
	sh, hash := t.locate(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	c := sh.find(hash, name)
	if c == nil {
		found, err := t.store.Cell(kind, key, &sh.scratch)
		if err != nil || !found || len(sh.scratch.Slots) > 0 {
			return err
		}
		if c, err = t.loadLocked(sh, hash, name, now, false); c == nil || err != nil {
			return err
		}
	}
	if c.rows() > 0 || c.dirty != clean || !may(c) {
		return nil
	}
	t.voidLocked(sh, c)
	return nil
}

func (t *cellTable) forgettable(c *cell, k *crdt.LimitKey, now Instant) bool {
	if c.bound != t.policies.Load().Gen {
		t.bindLocked(c, now)
	}
	switch rule, s := c.policy.Rule, c.strict(); {
	case k.Unit != 0 && rule != nil && rule.Budget != nil:
		return rule.Budget.Closed(k.Start*1000, now.Wall)
	case k.Unit != 0:
		return ratelimit.ClosedUnit(k.Unit, k.Start*1000, now.Wall)
	case s != nil && s.kind == concurrent:
		return !s.stock.Transferred()
	case c.policy.Strict:
		return s == nil || t.strictOf(c, now).full(now.Mono)
	case c.policy.Unfolded:
		return true
	}
	return c.bucket.Level(now.Mono, c.limit(), t.view.Load()) >= c.limit().Capacity
}

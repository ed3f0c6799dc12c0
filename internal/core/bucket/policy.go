package bucket

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/ratelimit"
)

// bindLocked binds the cell to its policy in the present table, and resizes its bucket to that policy's limit.
func (t *Table) bindLocked(c *cell, now crdt.Instant) {
	set := t.policies.Load()
	if c.bound == set.Gen && (c.present || c.policy.CountsOnly) {
		return
	}
	old := c.policy
	t.bindPolicy(c, now)
	t.bindRights(c, now)
	if c.policy.CountsOnly {
		return
	}
	switch {
	case !c.present, old != nil && old.CountsOnly: // no level was kept
		c.bucket = ratelimit.NewBucket(now.Mono, c.limit(), t.view.Load())
		c.bucket.Align(now.Mono, now.Wall, c.limit())
		c.present = true
		t.leaveStrict(c, now)
	case old != nil && old.Limit != c.policy.Limit:
		// As of the time at which the policy arrived, so that it does not matter when the bucket is used.
		c.bucket.Resize(min(now.Mono, set.Since), &old.Limit, c.limit(), t.view.Load())
		if old.Limit.Period != c.limit().Period {
			c.bucket.Align(now.Mono, now.Wall, c.limit())
		}
	}
}

// bindPolicy looks the cell's policy up in the present table.
func (t *Table) bindPolicy(c *cell, now crdt.Instant) {
	set := t.policies.Load()
	if c.bound == set.Gen {
		return
	}
	c.policy = set.Of(c.key())
	c.bound = set.Gen
	t.bindTopUps(c)
	if t.opts.Refill != nil {
		t.bindAdaptive(c, now)
	}
}

// bindAdaptive creates or removes the adaptive state of a bucket, which then has a limit of its own.
func (t *Table) bindAdaptive(c *cell, now crdt.Instant) {
	have := c.adaptive()
	if c.kind != crdt.KindBucket || !c.policy.Adaptive {
		if have != nil {
			c.more.adaptive = nil
		}
		return
	}
	name := c.key()
	a := t.opts.Refill.Bind(have, placement(name), c.policy, now.Mono, t.view.Load())
	c.needExtra().adaptive = a
	c.policy = a.Policy()
}

// bindRights follows a change of a bucket's policy. It comes before any consumption under the new one, so that a budget
// knows what was consumed without rights.
func (t *Table) bindRights(c *cell, now crdt.Instant) {
	switch s := c.strict(); {
	case c.policy.Strict:
		if c.strictKind() == escrow.Periodic || c.present || s != nil {
			t.strictOf(c, now)
		}
	case s != nil:
		s.Pause(c.spent())
	}
}

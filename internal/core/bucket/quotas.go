package bucket

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/core/quota"
	"github.com/openclaw/clawd/ratelimit"
)

// This file enforces two quotas of a tenant, so that one tenant cannot fill the disk or the flushes
// of a node: the number of its agents, and the rate at which it changes buckets. A bucket counts as
// changed once between two flushes, however many calls it has, because a flush writes it once.
//
// Suppose that a tenant may have 100 agents, and has 100. admitLocked lets these agents go on, and
// refuses the first call of a further one. noteChangeLocked keeps the counts. A bucket is active if
// it has consumption in a row of some node, or consumption that waits for a flush.

// admitLocked checks the tenant's quotas for the use of a bucket that may be new, or unchanged
// since the last flush. c is nil if the bucket is not resident. Called with sh locked.
func (t *Table) admitLocked(sh *shard, hash uint64, key []byte, c *cell, now crdt.Instant, q *ratelimit.Request, m mode) error {
	bounded := t.opts.Quotas.Of(q.Tenant)
	if bounded == nil {
		return nil
	}
	if c == nil || !c.changed() {
		if err := quota.CheckChange(now, bounded); err != nil {
			return err
		}
	}
	if m&happened != 0 {
		return nil
	}
	isSurplus, err := t.isSurplusLocked(bounded, sh, hash, key, c)
	if isSurplus {
		return bounded.Exceeds(access.Agents, 0)
	}
	return err
}

// isSurplusLocked reports whether the agent of a bucket would be one more than its tenant may have.
func (t *Table) isSurplusLocked(bounded *access.Tenant, sh *shard, hash uint64, key []byte, c *cell) (bool, error) {
	most := bounded.Quota().Agents
	if most == 0 || bounded.Agents.Size() < most || c != nil && c.active() {
		return false, nil
	}
	known, err := t.Cells.knownLocked(sh, hash, key)
	return err == nil && !known, err
}

// withoutSurplusAgent keeps only the debits of shared limits, if past usage belongs to an agent
// beyond the tenant's quota. A row of its own would make that agent known, so a tenant could add any
// number of agents by reporting usage for them.
func (t *Table) withoutSurplusAgent(debits []debit, l *limitLocks, tenant string) ([]debit, error) {
	bounded := t.opts.Quotas.Of(tenant)
	if bounded == nil {
		return debits, nil
	}
	var space [keySpace]byte
	key := l.own.appendKey(space[:0])
	_, hash := t.Cells.locate(key)
	if isSurplus, err := t.isSurplusLocked(bounded, l.agent, hash, key, l.own); !isSurplus {
		return debits, err
	}
	return slices.DeleteFunc(debits, func(d debit) bool { return d.rule == nil || d.rule.Scope != ratelimit.ScopeGroup }), nil
}

// noteChangeLocked lists a change for ReadChanged, and counts the first one of a bucket since the
// last flush against the tenant's quotas. here is whether this node causes the change, and not the
// row of a peer.
func (t *Table) noteChangeLocked(sh *shard, c *cell, now crdt.Instant, here bool) {
	sh.changes.add(c)
	if !t.opts.Quotas.Any() || c.kind != crdt.KindBucket || c.changed() && c.active() {
		return
	}
	var space [keySpace]byte
	key := c.appendKey(space[:0])
	owner := ownerOf(key)
	tenant := tenantIn(owner[1:])
	bounded := t.opts.Quotas.Of(tenant)
	if bounded == nil {
		return
	}
	if here && !c.changed() {
		bounded.Changed(now.Mono, 1)
	}
	if c.active() || bounded.Quota().Agents == 0 || isGroup(key, len(owner)) {
		return
	}
	// The bucket is about to become active. If it is the agent's first such bucket, the agent's
	// share of the tenant's count changes from 0 to 1.
	if _, hash := t.Cells.locate(key); !t.Cells.hasActive(sh, hash, owner) {
		bounded.Agents.Change(string(owner[1:]), 0, 1)
	}
}

// admitBatch is admitLocked for all requests of a batch, before any of them is decided.
func (t *Table) admitBatch(now crdt.Instant, qs []ratelimit.Request) (bad int, err error) {
	if !t.opts.Quotas.Any() {
		return -1, nil
	}
	fresh := make(map[string]bool) // new agents of this batch
	for i := range qs {
		q := &qs[i]
		bounded := t.opts.Quotas.Of(q.Tenant)
		if bounded == nil {
			continue
		}
		if err := quota.CheckChange(now, bounded); err != nil {
			return i, err
		}
		if err := t.admitFresh(bounded, q, fresh, len(qs)); err != nil {
			return i, err
		}
	}
	return -1, nil
}

// admitFresh checks the quota of agents for one request of a batch of n. fresh has the new agents
// of the earlier requests. No lookup is needed if all n requests could be new agents.
func (t *Table) admitFresh(bounded *access.Tenant, q *ratelimit.Request, fresh map[string]bool, n int) error {
	most := bounded.Quota().Agents
	if most == 0 || q.IsReport || bounded.Agents.Size()+int64(n) <= most || fresh[agentName(q.Tenant, q.Agent)] {
		return nil
	}
	var space [keySpace]byte
	key := t.binder.bucketOf(space[:0], q)
	sh, hash := t.Cells.locateOwner(key[:ownerLen(q)])
	sh.mu.Lock()
	defer sh.mu.Unlock()
	known, err := t.Cells.knownLocked(sh, hash, key)
	if err != nil || known {
		return err
	}
	if bounded.Agents.Size()+int64(len(fresh)) >= most {
		return bounded.Exceeds(access.Agents, 0)
	}
	fresh[agentName(q.Tenant, q.Agent)] = true
	return nil
}

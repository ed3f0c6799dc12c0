package bucket

import (
	"maps"
	"sync/atomic"

	"github.com/zeebo/xxh3"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
)

// agentEpoch has the versions of an agent's last deletion, which begins a new epoch of its
// buckets, and of its last reset, which fills them.
type agentEpoch struct {
	epoch crdt.HLC
	reset crdt.HLC
	date  crdt.HLC // of the reset: its version, unless a wrong clock has moved that ahead
}

// epochTable has the epochs of all agents that were ever deleted or reset, by tenant 0x00
// agent. Calls read it without a lock, so a write replaces the part that it changes. With a
// single part, each of a million deletions would copy all the others.
type epochTable struct {
	parts [epochParts]atomic.Pointer[map[string]agentEpoch]
	used  atomic.Bool
}

const epochParts = 1024

// any reports whether an agent was ever deleted or reset. Most nodes need no further lookup.
func (t *epochTable) any() bool { return t.used.Load() }

func (t *epochTable) part(name string) *atomic.Pointer[map[string]agentEpoch] {
	return &t.parts[xxh3.HashString(name)%epochParts]
}

func (t *epochTable) of(name string) agentEpoch {
	if m := t.part(name).Load(); m != nil {
		return (*m)[name]
	}
	return agentEpoch{}
}

// set replaces the epoch of an agent. shared is false while no call reads the table yet.
func (t *epochTable) set(_ commit.Tx, name string, c agentEpoch, shared bool) {
	part := t.part(name)
	m := part.Load()
	switch {
	case m == nil:
		m = &map[string]agentEpoch{name: c}
	case shared:
		next := maps.Clone(*m)
		next[name] = c
		m = &next
	default:
		(*m)[name] = c
	}
	part.Store(m)
	t.used.Store(true)
}

// ResetAgent fills the agent's buckets once on every node. Rows and totals stay.
func (t *Table) ResetAgent(now crdt.Instant, tenant, agent string) (wait commit.Wait, err error) {
	return t.writeAgentEpoch(now, crdt.RegisterKey{Space: crdt.SpaceReset, Tenant: tenant, Name: agent})
}

// DeleteAgent deletes the rows and totals of the agent on every node. Its next call starts as
// that of a new agent.
func (t *Table) DeleteAgent(now crdt.Instant, tenant, agent string) (wait commit.Wait, err error) {
	return t.writeAgentEpoch(now, crdt.RegisterKey{Space: crdt.SpaceAgent, Tenant: tenant, Name: agent})
}

// Deleted reports whether a bucket belongs to an agent that was deleted since.
func (t *Table) Deleted(key string) bool {
	if !t.agentEpochs.any() {
		return false
	}
	k, err := crdt.ParseBucketKey(key)
	return err != nil || k.Limit.Scope != crdt.ScopeGroup && k.Epoch < t.agentEpochs.of(agentName(k.Tenant, k.Agent)).epoch
}

// lookup is of for a name in a buffer.
func (t *epochTable) lookup(name []byte) agentEpoch {
	if m := t.parts[xxh3.Hash(name)%epochParts].Load(); m != nil {
		return (*m)[string(name)]
	}
	return agentEpoch{}
}

// writeAgentEpoch writes a register that has only a version: if two nodes write at once, the later version wins and undoes nothing.
// A deletion and a reset are two registers for the same reason.
func (t *Table) writeAgentEpoch(now crdt.Instant, key crdt.RegisterKey) (commit.Wait, error) {
	if err := t.regs.Admit(now, key.Tenant); err != nil {
		return commit.Wait{}, err
	}
	return t.regs.Set(now, key, crdt.Register{})
}

// agentChanged applies a deletion or a reset to the buckets of an agent.
func (t *Table) agentChanged(tx commit.Tx, k crdt.RegisterKey, reg crdt.Register) {
	name := agentName(k.Tenant, k.Name)
	e := t.agentEpochs.of(name)
	if k.Space == crdt.SpaceAgent {
		e.epoch = reg.Version
	}
	if reg.Version >= e.reset { // a new epoch begins with full buckets, too
		e.reset = reg.Version
		e.date = resetDate(&reg)
	}
	t.agentEpochs.set(tx, name, e, t.regs.Loaded())

	keys, err := t.Keys(crdt.KindBucket, crdt.AgentPrefix(k.Tenant, k.Name)) // in every epoch
	if err != nil {
		t.node.Store.Fail(err)
		return
	}
	deleted := false
	for _, key := range keys {
		deleted = t.resetBucket(tx.Now, key, e) || deleted
	}
	if tenant := t.opts.Quotas.Of(k.Tenant); tenant != nil && deleted {
		tenant.Agents.Change(name, 1, 0)
	}
}

// resetBucket deletes a bucket of an earlier epoch, and resets one of the present epoch. It reports whether it deleted a bucket
// that was in use.
func (t *Table) resetBucket(now crdt.Instant, key string, e agentEpoch) (deleted bool) {
	k, err := crdt.ParseBucketKey(key)
	if err != nil || k.Limit.Scope == crdt.ScopeGroup {
		return false // the bucket belongs to a policy with the name of the agent
	}
	err = t.edit(now, crdt.KindBucket, key, lookup{}, func(_ *shard, c *cell) bool {
		if k.Epoch < e.epoch {
			deleted, c.void = c.active(), true
			return true
		}
		return c.followReset(now, e.reset)
	})
	if err != nil {
		t.node.Store.Fail(err)
	}
	return deleted
}

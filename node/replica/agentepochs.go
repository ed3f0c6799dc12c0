package replica

import (
	"maps"
	"sync/atomic"

	"github.com/zeebo/xxh3"

	"github.com/openclaw/clawd/crdt"
)

// agentEpoch has the versions of an agent's last deletion, which begins a new epoch of its
// buckets, and of its last reset, which fills them.
type agentEpoch struct {
	epoch crdt.HLC
	reset crdt.HLC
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

// set is called with the merge lock held. shared is false while no call reads the table yet.
func (t *epochTable) set(name string, c agentEpoch, shared bool) {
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
func (s *registerStore) ResetAgent(now Instant, tenant, agent string) (wait uint64, err error) {
	return s.writeAgentEpoch(now, crdt.RegisterKey{Space: crdt.SpaceReset, Tenant: tenant, Name: agent})
}

// DeleteAgent deletes the rows and totals of the agent on every node. Its next call starts as
// that of a new agent.
func (s *registerStore) DeleteAgent(now Instant, tenant, agent string) (wait uint64, err error) {
	return s.writeAgentEpoch(now, crdt.RegisterKey{Space: crdt.SpaceAgent, Tenant: tenant, Name: agent})
}

// writeAgentEpoch writes a register that has only a version: if two nodes write at once, the
// later version wins and undoes nothing. A deletion and a reset are two registers for the
// same reason.
func (s *registerStore) writeAgentEpoch(now Instant, key crdt.RegisterKey) (wait uint64, err error) {
	if err := s.mayChange(now, key.Tenant); err != nil {
		return 0, err
	}
	_, wait, err = s.writeRegister(now, key, func(crdt.Register, bool) (crdt.Register, error) {
		return crdt.Register{}, nil
	})
	return wait, err
}

// agentChanged applies a deletion or a reset to the buckets of an agent.
func (r *Replica) agentChanged(now Instant, k crdt.RegisterKey, reg crdt.Register) {
	name := agentName(k.Tenant, k.Name)
	e := r.agentEpochs.of(name)
	if k.Space == crdt.SpaceAgent {
		e.epoch = reg.Version
	}
	e.reset = max(e.reset, reg.Version) // a new epoch begins with full buckets
	r.agentEpochs.set(name, e, r.opened)
	keys, err := r.allKeys(appendCellKey(nil, crdt.KindBucket, crdt.AgentPrefix(k.Tenant, k.Name))) // in every epoch
	if err != nil {
		r.store.Fail(err)
		return
	}
	deleted := false
	for _, key := range keys {
		deleted = r.resetBucket(now, key, e) || deleted
	}
	if t := r.bounded(k.Tenant); t != nil && deleted {
		t.Agents.Change(name, 1, 0)
	}
}

// resetBucket deletes a bucket of an earlier epoch, and resets one of the present epoch. It
// reports whether it deleted a bucket that was in use.
func (t *cellTable) resetBucket(now Instant, key string, e agentEpoch) (deleted bool) {
	k, err := crdt.ParseBucketKey(key)
	if err != nil || k.Limit.Scope == crdt.ScopeGroup {
		return false // the bucket belongs to a policy with the name of the agent
	}
	name := appendCellKey(nil, crdt.KindBucket, key)
	sh, hash := t.locate(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	c, err := t.lookupLocked(sh, hash, name, now, false)
	if err != nil {
		t.store.Fail(err)
	}
	if c == nil || err != nil {
		return false
	}
	t.captureIfDueLocked(sh, c)
	if k.Epoch < e.epoch {
		deleted = c.active() && !c.void
		t.voidLocked(sh, c)
		return deleted
	}
	if c.followReset(now, e.reset) {
		t.markDirtyLocked(sh, c)
	}
	return false
}

// voidLocked hides the cell of a deleted agent or counter. The next flush deletes it on disk;
// until that has ended, lists refer to it.
func (t *cellTable) voidLocked(sh *shard, c *cell) {
	c.void = true
	t.markDirtyLocked(sh, c)
}

// superseded reports whether a row belongs to an agent or counter that was deleted since.
func (kv *keyValues) superseded(e *crdt.Entry) bool {
	switch e.Kind {
	case crdt.KindUsage:
		return false // usage is billed, also that of a deleted agent
	case crdt.KindCounter:
		return kv.counterSuperseded(e.Key)
	}
	return kv.cells.bucketDeleted(e.Key)
}

// bucketDeleted reports whether a bucket belongs to an agent that was deleted since.
func (t *cellTable) bucketDeleted(key string) bool {
	if !t.agentEpochs.any() {
		return false
	}
	k, err := crdt.ParseBucketKey(key)
	return err != nil || k.Limit.Scope != crdt.ScopeGroup && k.Epoch < t.agentEpochs.of(agentName(k.Tenant, k.Agent)).epoch
}

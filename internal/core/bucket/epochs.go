package bucket

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/control"
)

// agentChanged applies a deletion or a reset to the buckets of an agent.
func (t *Table) agentChanged(tx commit.Tx, k crdt.RegisterKey, reg crdt.Register) {
	name := agentName(k.Tenant, k.Name)
	e := t.Epochs.Apply(tx, k, reg)
	keys, err := t.Cells.Keys(crdt.KindBucket, crdt.AgentPrefix(k.Tenant, k.Name)) // in every epoch
	if err != nil {
		t.node.Store.Halt(err)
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

// resetBucket deletes a bucket of an earlier epoch, and resets one of the present epoch. It
// reports whether it deleted a bucket that was in use.
func (t *Table) resetBucket(now crdt.Instant, key string, e control.Epoch) (deleted bool) {
	k, err := crdt.ParseBucketKey(key)
	if err != nil || k.Limit.Scope == crdt.ScopeGroup {
		return false // the bucket belongs to a policy with the name of the agent
	}
	err = t.editor.edit(now, crdt.KindBucket, key, lookup{}, func(_ *shard, c *cell) bool {
		if k.Epoch < e.Deleted {
			deleted, c.void = c.active(), true
			return true
		}
		return c.followReset(now, e.Reset)
	})
	if err != nil {
		t.node.Store.Halt(err)
	}
	return deleted
}

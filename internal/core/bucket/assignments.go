package bucket

import (
	"golang.org/x/text/unicode/norm"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
)

// An assignment is a replicated value that puts one agent under a policy, or gives it its own
// amounts. This file applies a changed assignment to the buckets of that agent, so that they follow
// their new limits at once. To bind a bucket is to look up its limit in the policies; see
// binder.go.

// assignmentChanged brings the buckets of one agent under its new policy.
func (t *Table) assignmentChanged(tx commit.Tx, k crdt.RegisterKey, reg crdt.Register) {
	all := t.Policies().Assignments(k.Tenant)
	if !all.Follow(k.Name, &reg) {
		t.regs.NoteUnreadable()
	}
	t.SetPolicies(tx, t.Policies().WithAmountsOf(all.Of(k.Name)))
	if !t.regs.Loaded() {
		return // no bucket is in memory yet
	}
	err := t.rebindAgent(tx.Now, k.Tenant, k.Name)
	if decomposed := norm.NFD.String(k.Name); err == nil && decomposed != k.Name {
		err = t.rebindAgent(tx.Now, k.Tenant, decomposed) // as early releases may have stored it
	}
	if err != nil {
		t.node.Store.Halt(err)
	}
}

func (t *Table) rebindAgent(now crdt.Instant, tenant, agent string) error {
	prefix := crdt.AgentPrefix(tenant, agent)
	name := appendCellKey(nil, crdt.KindBucket, prefix)
	sh, hash := t.Cells.locate(name)
	sh.mu.Lock()
	sh.each(hash, name, func(c *cell) {
		t.editor.captureIfDueLocked(sh, c)
		t.binder.reassignLocked(c, now)
		sh.changes.add(c)
	})
	hasEdges := sh.changes.on
	sh.mu.Unlock()
	if !hasEdges && !t.Policies().Strict {
		return nil
	}
	// The notices for edge nodes and Handover.FindPartlyFilled scan the store only when the
	// policies change. So they must find the agent's other buckets in memory.
	keys, err := t.Cells.storedKeys(crdt.KindBucket, prefix)
	for i := 0; i < len(keys) && err == nil; i++ {
		err = t.editor.edit(now, crdt.KindBucket, keys[i], lookup{}, func(sh *shard, c *cell) bool {
			sh.changes.add(c)
			return false
		})
	}
	return err
}

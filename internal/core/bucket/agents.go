package bucket

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/storage"
)

// HasAgent reports whether this node has consumption of an agent with exactly this name. For
// an agent that is in use, it reads only memory.
func (t *Table) HasAgent(tenant, agent string) (found bool, err error) {
	var space [keySpace]byte
	prefix := t.appendBucketCellKey(space[:0], tenant, agent)
	sh, hash := t.locate(prefix)
	sh.mu.Lock()
	sh.eachOf(hash, prefix, func(*cell) { found = true })
	sh.mu.Unlock()
	if found {
		return true, nil
	}
	err = t.node.Store.Cells(crdt.KindBucket, string(prefix[1:]), "", func(string, *storage.Cell) bool {
		found = true
		return false
	})
	return found, err
}

// AgentOf returns the agent whose bucket has a key, as tenant 0x00 agent. ok is false for a bucket that agents share.
func AgentOf(key string) (agent string, ok bool) {
	agent = placement(key)
	return agent, !isGroupTail(key[len(agent):])
}

package bucket

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// Summary is an agent in a list.
type Summary struct {
	Agent  string
	Policy string // its name
	Total  crdt.Total
	Level  int64 // as AgentView.Standing
	Limit  int64
	Exact  Level
	Pool   string // of the policy
}

// Agents lists the agents after the given name, in order, up to limit.
func (t *Table) Agents(now crdt.Instant, tenant, prefix, after string, limit int) ([]Summary, error) {
	names, err := t.agentNames(tenant, prefix, after, limit)
	if err != nil {
		return nil, err
	}
	list := make([]Summary, 0, len(names))
	for _, name := range names {
		v, err := t.Explain(now, &ratelimit.Request{Tenant: tenant, Agent: name})
		if err != nil {
			return nil, err
		}
		s := Summary{Agent: name, Policy: v.Buckets[0].Policy.Name, Pool: v.Buckets[0].Policy.Pool, Total: v.Total, Exact: v.Level()}
		s.Level, s.Limit = v.Standing()
		list = append(list, s)
	}
	return list, nil
}

// agentNames lists agents on disk and in memory.
func (t *Table) agentNames(tenant, prefix, after string, limit int) ([]string, error) {
	start := tenant + "\x00" + prefix
	from := ""
	if after >= prefix && after != "" {
		from = crdt.AgentPrefix(tenant, after)
	}
	var names []string
	err := t.node.Store.Cells(crdt.KindBucket, start, from, func(key string, _ *storage.Cell) bool {
		name, ok := t.listed(key, after)
		if ok && (len(names) == 0 || names[len(names)-1] != name) {
			names = append(names, name)
		}
		return len(names) < limit
	})
	if err != nil {
		return nil, err
	}
	t.Unsaved(crdt.KindBucket, start, func(key string, _ crdt.Total) {
		if name, ok := t.listed(key, after); ok {
			names = append(names, name)
		}
	})
	slices.Sort(names)
	names = slices.Compact(names)
	return names[:min(limit, len(names))], nil
}

func (t *Table) listed(key, after string) (string, bool) {
	k, err := crdt.ParseBucketKey(key)
	if err != nil || k.Agent <= after || k.Limit.Scope == crdt.ScopeGroup || t.Epochs.Of(k.Tenant, k.Agent).Deleted != k.Epoch {
		return "", false
	}
	return k.Agent, true
}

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

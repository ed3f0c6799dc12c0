// Package directory lists the agents and the owners of budgets that a node knows, on disk and in
// memory. It reads only copies of cells, and all methods are safe for concurrent use.
package directory

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// Directory lists the names in one table.
type Directory struct {
	store    *storage.Store
	buckets  *bucket.Table
	spenders spenders
}

// New returns the directory of a table.
func New(store *storage.Store, buckets *bucket.Table) *Directory {
	return &Directory{store: store, buckets: buckets}
}

// Summary is an agent in a list.
type Summary struct {
	Agent  string
	Policy string // its name
	Total  crdt.Total
	Level  int64 // what is left of the limit that denies, or else of the one with the least left
	Limit  int64 // the size of that limit
	// Exact is Level and Limit in the smallest amounts of the limit's unit.
	Exact bucket.Level
	Pool  string // of the policy
}

// Agents lists the agents after the given name, in order, up to limit.
func (d *Directory) Agents(now crdt.Instant, tenant, prefix, after string, limit int) ([]Summary, error) {
	names, err := d.agentNames(tenant, prefix, after, limit)
	if err != nil {
		return nil, err
	}
	list := make([]Summary, 0, len(names))
	for _, name := range names {
		v, err := d.buckets.Explain(now, &ratelimit.Request{Tenant: tenant, Agent: name})
		if err != nil {
			return nil, err
		}
		s := Summary{Agent: name, Policy: v.Buckets[0].Policy.Name, Pool: v.Buckets[0].Policy.Pool, Total: v.Total, Exact: v.Level()}
		s.Level, s.Limit = v.Standing()
		list = append(list, s)
	}
	return list, nil
}

// IsAgent reports whether an agent of a name has consumed anything. Unlike HasAgent, it does not mistake the limits of a policy with
// that name, or a bucket that was only looked at, for consumption.
func (d *Directory) IsAgent(tenant, name string) (bool, error) {
	if name == "" {
		return false, nil
	}
	// In a key, a zero byte ends the agent's name, so this prefix matches no longer name.
	names, err := d.agentNames(tenant, name+"\x00", "", 1)
	return len(names) > 0, err
}

// agentNames lists agents on disk and in memory. It reads memory first, because a flush moves agents from there to the disk.
func (d *Directory) agentNames(tenant, prefix, after string, limit int) ([]string, error) {
	start := tenant + "\x00" + prefix
	from := ""
	if after >= prefix && after != "" {
		from = crdt.AgentPrefix(tenant, after)
	}
	var unsaved []string
	d.buckets.Cells.Unsaved(crdt.KindBucket, start, func(key string, _ crdt.Total) {
		if name, ok := d.listed(key, after); ok {
			unsaved = append(unsaved, name)
		}
	})
	var names []string
	err := d.store.Cells(crdt.KindBucket, start, from, func(key string, _ *storage.Cell) bool {
		name, ok := d.listed(key, after)
		if ok && (len(names) == 0 || names[len(names)-1] != name) {
			names = append(names, name)
		}
		return len(names) < limit
	})
	if err != nil {
		return nil, err
	}
	names = append(names, unsaved...)
	slices.Sort(names)
	names = slices.Compact(names)
	return names[:min(limit, len(names))], nil
}

// listed returns the agent of a bucket, unless that agent was deleted or does not follow after.
// A bucket of a group belongs to no agent: its key has the name of the group in the agent's place.
//
// The Epoch in a key is the version of the agent's last deletion when the bucket was created. A
// later deletion changes that version, so the old buckets no longer match.
func (d *Directory) listed(key, after string) (string, bool) {
	k, err := crdt.ParseBucketKey(key)
	if err != nil || k.Agent <= after || k.Limit.Scope == crdt.ScopeGroup {
		return "", false
	}
	return k.Agent, d.buckets.Epochs.Of(k.Tenant, k.Agent).Deleted == k.Epoch
}

package directory

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// This file finds the agents that have spent from a running budget. A tenant can have a million
// idle names and only a hundred such agents, and a list of the budgets that are closest to their
// limit should not read all of them each time.
//
// So the first such list scans the store once, and puts the keys of the running budgets into an
// index in memory. The table then reports further keys, and spendingAgents removes those whose
// period has ended. If the indexes would exceed maxSpenders keys, the index that overflows is
// dropped, and the result says that it is incomplete. A prefix is the beginning of the names that
// can have a budget; see budgetPrefixes.

// maxSpenders bounds the keys that the indexes of all tenants have together, about 100 bytes each.
const maxSpenders = 100_000

// spenders indexes the running budgets from which agents have spent, so that a list of the nearest
// budgets reads no idle name. A tenant's first such list fills its index.
type spenders struct {
	filling sync.Mutex // held while an index is filled or read; taken before the shards

	mu      sync.Mutex // taken after the shards
	tenants map[string]*spenderIndex
	size    int
}

type spenderIndex struct {
	prefixes []string            // of the agents that it was filled with
	keys     map[string]struct{} // nil after an overflow
	filled   int64               // mono ns
}

// agentBudget parses the key of one period of an agent's own budget. Limit.Unit is the length of
// the period, such as a day, and is 0 for a limit that is no budget. Limit.Start is in unix
// seconds.
func agentBudget(key string) (k crdt.BucketKey, ok bool) {
	k, err := crdt.ParseBucketKey(key)
	return k, err == nil && k.Limit.Scope == crdt.ScopeAgent && k.Limit.Unit != 0
}

// add puts a key into the index of its tenant, and ignores a key that is no agent's budget. It
// reports false if the tenant has no index, or if that index has overflowed.
func (s *spenders) add(key string) bool {
	k, ok := agentBudget(key)
	if !ok {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	index := s.tenants[k.Tenant]
	if index == nil || index.keys == nil {
		return false
	}
	s.size -= len(index.keys)
	index.keys[key] = struct{}{}
	if s.size+len(index.keys) > maxSpenders {
		index.keys = nil
	}
	s.size += len(index.keys)
	return index.keys != nil
}

// replace sets the index of a tenant, which may be nil.
func (s *spenders) replace(tenant string, index *spenderIndex) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tenants == nil {
		s.tenants = make(map[string]*spenderIndex)
	}
	if old := s.tenants[tenant]; old != nil {
		s.size -= len(old.keys)
	}
	s.tenants[tenant] = index
}

// keysOf returns the keys of a tenant. stale reports that its index must be filled first; after an
// overflow, that is tried once an hour.
func (s *spenders) keysOf(now crdt.Instant, tenant string, prefixes []string) (keys []string, complete, stale bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	index := s.tenants[tenant]
	if index == nil || !slices.Equal(index.prefixes, prefixes) {
		return nil, false, true
	}
	if index.keys == nil {
		return nil, false, now.Mono-index.filled >= time.Hour.Nanoseconds()
	}
	return slices.Collect(maps.Keys(index.keys)), true, false
}

func (s *spenders) remove(tenant, key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	keys := s.tenants[tenant].keys
	s.size -= len(keys)
	delete(keys, key)
	s.size += len(keys)
}

// mayRun reports whether a key is a period of an agent's budget that may not have ended. If no
// policy has the budget any more, the unit in the key tells when the period is certainly over.
// Proven is the wall time without its recent jumps, so that a wrong clock does not remove a running
// period from the index.
func (d *Directory) mayRun(now crdt.Instant, key string) bool {
	k, ok := agentBudget(key)
	if !ok {
		return false
	}
	if rule := d.buckets.Policies().Of(key).Rule; rule != nil && rule.Budget != nil {
		return k.Limit.Start >= rule.Budget.PeriodAt(now.Proven()).Start/1000
	}
	return !ratelimit.ClosedUnit(k.Limit.Unit, k.Limit.Start*1000, now.Proven())
}

// spendingAgents calls fn with the agents with some prefixes that have spent from a running budget,
// and with some others. If they are too many, complete is false.
func (d *Directory) spendingAgents(now crdt.Instant, tenant string, prefixes []string, fn func(agent string)) (complete bool, err error) {
	s := &d.spenders
	s.filling.Lock()
	defer s.filling.Unlock()
	_, _, stale := s.keysOf(now, tenant, prefixes)
	if stale {
		d.buckets.Cells.WatchLimits(func(key string) { s.add(key) })
		s.replace(tenant, &spenderIndex{prefixes: prefixes, keys: make(map[string]struct{}), filled: now.Mono})
	}
	// Neither the store nor the table's reports have all consumption that still waits for a flush,
	// so each list adds those keys.
	d.buckets.Cells.Unsaved(crdt.KindBucket, tenant+"\x00", func(key string, _ crdt.Total) { s.add(key) })
	for i := 0; stale && i < len(prefixes); i++ {
		err := d.store.Cells(crdt.KindBucket, tenant+"\x00"+prefixes[i], "", func(key string, _ *storage.Cell) bool {
			return !d.mayRun(now, key) || s.add(key)
		})
		if err != nil {
			s.replace(tenant, nil)
			return false, err
		}
	}
	keys, complete, _ := s.keysOf(now, tenant, prefixes)
	for _, key := range keys {
		// listed refuses the key of an agent that was deleted since.
		if agent, ok := d.listed(key, ""); ok && d.mayRun(now, key) {
			fn(agent)
		} else {
			s.remove(tenant, key)
		}
	}
	return complete, nil
}

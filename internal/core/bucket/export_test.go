package bucket

import (
	"sync"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// The tests that run whole replicas are in an external package. This file gives them the private state that they check.

const MaxSessions, MaxSessionRows = maxSessions, maxSessionRows

func (t *Table) StoredKeys(kind crdt.Kind, prefix string) ([]string, error) {
	return t.Cells.storedKeys(kind, prefix)
}

func (t *Table) Resident(key string) bool {
	name := appendCellKey(nil, crdt.KindBucket, key)
	sh, hash := t.Cells.locate(name)
	return sh.find(hash, name) != nil
}

func (t *Table) GroupLocks(tenant string, plan *ratelimit.Plan) (locks []*sync.Mutex) {
	for _, at := range t.groupsOf(tenant, plan, nil) {
		locks = append(locks, &t.Cells.shards[at].mu)
	}
	return locks
}

func (t *Table) DirtyListBytes() (n uint64) {
	for i := range t.Cells.shards {
		n += uint64(cap(t.Cells.shards[i].dirty)) * 8
	}
	return n
}

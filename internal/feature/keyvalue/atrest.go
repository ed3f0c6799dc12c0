package keyvalue

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/storage"
)

// These functions read a store that no replica needs to have open.

// EndedTombstones returns a version that covers the tombstones that a store may no longer have.
func EndedTombstones(disk storage.Queries) (crdt.VersionVector, error) {
	ended := make(crdt.VersionVector)
	return ended, disk.PeekRegisters(statementPrefix, "", func(_ string, reg crdt.Register) bool {
		st, _ := statementOf(reg.Value)
		ended.Merge(st.horizon)
		return true
	})
}

// IsDeleted reports whether a write or a deletion has ended the counter of a cell.
func IsDeleted(disk storage.Queries, cell string) (bool, error) {
	k, _, err := parseCounterKey(cell)
	if err != nil {
		return false, nil
	}
	reg, _, err := disk.Head(Key(k.Tenant, k.Name).Encode())
	oldest := OldestEpoch(&reg)
	return k.Epoch < oldest && !isFloor(oldest), err
}

package bucket

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/storage"
)

// A flush has the state of one instant, and no call waits for all of it: a cell is captured before it changes. Code that changes
// a cell therefore gets it from the functions of this file, which capture it first. shard.find is only for reading.

// lookup says what to do about a cell that is not in memory. The zero value loads it if the store has it.
type lookup struct {
	create    bool                     // make a cell for an unknown key
	needsRoom bool                     // refuse the cell while the write backlog is full
	worth     func(*storage.Cell) bool // load it only for such a record; nil = any
}

// edit changes the cell of a key, if there is one. change runs with the shard locked, and reports whether the next flush has to
// write the cell.
func (t *Table) edit(now crdt.Instant, kind crdt.Kind, key string, l lookup, change func(*shard, *cell) (dirty bool)) error {
	sh, c, err := t.lockCell(now, kind, key, l)
	defer sh.mu.Unlock()
	if c != nil && change(sh, c) {
		t.markDirtyLocked(sh, c)
	}
	return err
}

// lockCell locks the shard of a key, also if it returns an error or no cell.
func (t *Table) lockCell(now crdt.Instant, kind crdt.Kind, key string, l lookup) (*shard, *cell, error) {
	var space [keySpace]byte
	name := appendCellKey(space[:0], kind, key)
	sh, hash := t.locate(name)
	sh.mu.Lock()
	c, err := t.cellLocked(sh, hash, name, now, l)
	return sh, c, err
}

// cellLocked returns the cell of a key, ready for a change, or nil.
func (t *Table) cellLocked(sh *shard, hash uint64, key []byte, now crdt.Instant, l lookup) (*cell, error) {
	if c := t.residentLocked(sh, hash, key); c != nil {
		return c, nil
	}
	if l.needsRoom {
		if err := t.roomLocked(sh); err != nil {
			return nil, err
		}
	}
	if l.worth != nil {
		if found, err := t.node.Store.Cell(crdt.Kind(key[0]), string(key[1:]), &sh.scratch); err != nil || !found || !l.worth(&sh.scratch) {
			return nil, err
		}
	}
	return t.loadLocked(sh, hash, key, now, l.create)
}

// residentLocked is cellLocked for a cell in memory.
func (t *Table) residentLocked(sh *shard, hash uint64, key []byte) *cell {
	c := sh.find(hash, key)
	if c != nil {
		t.captureIfDueLocked(sh, c)
	}
	return c
}

// loadLocked loads the cell of a key that is not resident. With create, an unknown key gets a new cell; else the result is nil.
func (t *Table) loadLocked(sh *shard, hash uint64, name []byte, now crdt.Instant, create bool) (*cell, error) {
	kind, key := crdt.Kind(name[0]), string(name[1:])
	if c := sh.revive(hash, name, t.Epochs.Deleted); c != nil {
		t.captureIfDueLocked(sh, c)
		return c, nil
	}
	found, err := t.node.Store.Cell(kind, key, &sh.scratch)
	if err != nil {
		return nil, err
	}
	if !found && !create {
		return nil, nil
	}
	if len(sh.slab.free) == 0 {
		t.stats.allocated.Add(1)
	}
	number, c := sh.slab.alloc()
	c.begin(kind, key, now)
	if found {
		t.readRecord(c, &sh.scratch, now)
	}
	if kind == crdt.KindBucket {
		t.bindLocked(c, now)
		if err := t.loadMark(c); err != nil {
			sh.slab.release(number)
			return nil, err
		}
		t.applyReset(c, now)
		if c.policy.Inline {
			if err := t.catchUpLocked(sh, c, now); err != nil {
				sh.slab.release(number)
				return nil, err
			}
		}
	}
	sh.index.insert(tagOf(hash), number)
	t.stats.resident.Add(1)
	return c, nil
}

// eachSiblingLocked calls fn with the other resident inline buckets of c's agent.
func (t *Table) eachSiblingLocked(sh *shard, c *cell, now crdt.Instant, fn func(other *cell)) {
	var space [keySpace]byte
	key := c.appendKey(space[:0])
	hash := t.hashOwner(placement(key))
	if sh.alone(hash, c) { // nearly always
		return
	}
	sh.eachOf(hash, inlineBase(key), func(other *cell) {
		if other == c || !other.policy.Inline || !c.limit().CountsWith(other.limit()) {
			return
		}
		t.captureIfDueLocked(sh, other)
		t.bindIfDueLocked(sh, other, now)
		fn(other)
	})
}

// bindIfDueLocked brings a bucket under the present policies.
func (t *Table) bindIfDueLocked(sh *shard, c *cell, now crdt.Instant) {
	if c.bound != t.policies.Load().Gen {
		t.rebindLocked(sh, c, now)
	}
}

func (t *Table) rebindLocked(sh *shard, c *cell, now crdt.Instant) {
	t.captureIfDueLocked(sh, c)
	t.bindLocked(c, now)
}

// captureIfDueLocked captures a cell that the flush in progress has yet to capture, so that the flush has the state of its own
// instant.
func (t *Table) captureIfDueLocked(sh *shard, c *cell) {
	if sh.capturing != nil && c.dirty == sh.capturing.generation {
		t.captureLocked(sh, sh.capturing, c)
	}
}

// dirtyHigh is the number of dirty cells in a shard at which a flush begins at once, so that
// a flood of merged rows cannot grow memory without bound.
const dirtyHigh = 1 << 14

// markDirtyLocked has the next flush write c.
func (t *Table) markDirtyLocked(sh *shard, c *cell) {
	switch c.dirty {
	case clean:
	case deferred:
		t.mixLocked(c)
	default:
		return
	}
	c.dirty, c.order = generationOf(t.node.NextFlush()), uint32(len(sh.dirty))
	sh.dirty = append(sh.dirty, c)
	if c.kind == crdt.KindUsage {
		sh.counted = true
	}
	if len(sh.dirty) == dirtyHigh {
		t.node.RequestFlush()
	}
}

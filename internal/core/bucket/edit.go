package bucket

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/control"
	"github.com/openclaw/clawd/storage"
)

// A flush has the cells as of the instant at which it began, but copies them later, while calls go
// on. So a cell that the flush has yet to copy is captured before it changes; flush.go has an
// example. Code that changes a cell must therefore get it from the functions of this file, which
// capture it first. shard.find is only for reading.

// editor moves cells between memory and the store: it loads and binds them, and captures them.
type editor struct {
	node   *commit.Node
	epochs *control.Epochs
	cells  *Cells
	binder *binder
}

// lookup says what to do about a cell that is not in memory. The zero value loads it if the store
// has it.
type lookup struct {
	create    bool                     // make a cell for an unknown key
	needsRoom bool                     // refuse the cell while the write backlog is full
	worth     func(*storage.Cell) bool // load it only for such a record; nil = any
}

// edit changes the cell of a key, if there is one. change runs with the shard locked, and reports
// whether the next flush has to write the cell.
func (ed *editor) edit(now crdt.Instant, kind crdt.Kind, key string, l lookup, change func(*shard, *cell) (dirty bool)) error {
	sh, c, err := ed.lockCell(now, kind, key, l)
	defer sh.mu.Unlock()
	if c != nil && change(sh, c) {
		ed.cells.markDirtyLocked(sh, c)
	}
	return err
}

// lockCell locks the shard of a key, also if it returns an error or no cell.
func (ed *editor) lockCell(now crdt.Instant, kind crdt.Kind, key string, l lookup) (*shard, *cell, error) {
	var space [keySpace]byte
	name := appendCellKey(space[:0], kind, key)
	sh, hash := ed.cells.locate(name)
	sh.mu.Lock()
	c, err := ed.cellLocked(sh, hash, name, now, l)
	return sh, c, err
}

// cellLocked returns the cell of a key, ready for a change, or nil.
func (ed *editor) cellLocked(sh *shard, hash uint64, key []byte, now crdt.Instant, l lookup) (*cell, error) {
	if c := ed.residentLocked(sh, hash, key); c != nil {
		return c, nil
	}
	if l.needsRoom {
		if err := ed.cells.roomLocked(sh); err != nil {
			return nil, err
		}
	}
	if l.worth != nil {
		if found, err := ed.node.Store.Cell(crdt.Kind(key[0]), string(key[1:]), &sh.scratch); err != nil || !found || !l.worth(&sh.scratch) {
			return nil, err
		}
	}
	if l.create {
		return ed.loadLocked(sh, hash, key, now, createIfMissing)
	}
	return ed.loadLocked(sh, hash, key, now, nilIfMissing)
}

// residentLocked is cellLocked for a cell in memory.
func (ed *editor) residentLocked(sh *shard, hash uint64, key []byte) *cell {
	c := sh.find(hash, key)
	if c != nil {
		ed.captureIfDueLocked(sh, c)
	}
	return c
}

// ifMissing says what loadLocked does about a key that the store lacks.
type ifMissing int

const (
	nilIfMissing ifMissing = iota
	createIfMissing
)

// loadLocked loads the cell of a key that is not resident.
func (ed *editor) loadLocked(sh *shard, hash uint64, name []byte, now crdt.Instant, missing ifMissing) (*cell, error) {
	kind, key := crdt.Kind(name[0]), string(name[1:])
	// A void cell is still in memory, but is about to be deleted, and shard.find does not return
	// it. It comes back into use unless it is the own bucket of a deleted agent.
	if c := sh.revive(hash, name, ed.epochs.Deleted); c != nil {
		ed.captureIfDueLocked(sh, c)
		// The agent may have been assigned another policy meanwhile, and an assignment skips void
		// cells.
		ed.binder.reassignLocked(c, now)
		return c, nil
	}
	found, err := ed.node.Store.Cell(kind, key, &sh.scratch)
	if err != nil {
		return nil, err
	}
	if !found && missing == nilIfMissing {
		return nil, nil
	}
	if len(sh.slab.free) == 0 {
		ed.cells.stats.allocated.Add(1)
	}
	number, c := sh.slab.alloc()
	c.begin(kind, key, now)
	if found {
		ed.binder.readRecord(c, &sh.scratch, now)
	}
	if kind == crdt.KindBucket {
		ed.binder.bindLocked(c, now)
		if err := ed.binder.loadMark(c); err != nil {
			sh.slab.release(number)
			return nil, err
		}
		ed.binder.applyReset(c, now)
		if c.policy.Inline {
			if err := ed.catchUpLocked(sh, c, now); err != nil {
				sh.slab.release(number)
				return nil, err
			}
		}
	}
	sh.index.insert(tagOf(hash), number)
	ed.cells.stats.resident.Add(1)
	return c, nil
}

// eachSiblingLocked calls fn with the resident siblings of c. An inline bucket has a limit that a
// caller has sent with its request. Its siblings are the agent's other inline buckets that count
// the same consumption, so that a caller gains nothing by changing its limit; see inline.go.
func (ed *editor) eachSiblingLocked(sh *shard, c *cell, now crdt.Instant, fn func(other *cell)) {
	var space [keySpace]byte
	key := c.appendKey(space[:0])
	hash := ed.cells.hashOwner(ownerOf(key))
	if sh.alone(hash, c) { // nearly always
		return
	}
	sh.eachOf(hash, siblingBase(key), func(other *cell) {
		if other == c || !other.policy.Inline || !c.limit().CountsWith(other.limit()) {
			return
		}
		ed.captureIfDueLocked(sh, other)
		ed.bindIfDueLocked(sh, other, now)
		fn(other)
	})
}

// bindIfDueLocked brings a bucket under the present policies.
func (ed *editor) bindIfDueLocked(sh *shard, c *cell, now crdt.Instant) {
	if c.bound != ed.binder.policies.Load().Gen {
		ed.rebindLocked(sh, c, now)
	}
}

func (ed *editor) rebindLocked(sh *shard, c *cell, now crdt.Instant) {
	ed.captureIfDueLocked(sh, c)
	ed.binder.bindLocked(c, now)
}

// captureIfDueLocked captures a cell that the flush in progress has yet to capture, so that the
// flush has the state of its own instant.
//
// c.dirty names the flush that has to write the cell. Consecutive flushes have different
// generations, so a cell that first changed after this flush began does not match.
func (ed *editor) captureIfDueLocked(sh *shard, c *cell) {
	if sh.capturing != nil && c.dirty == sh.capturing.generation {
		ed.captureLocked(sh, sh.capturing, c)
	}
}

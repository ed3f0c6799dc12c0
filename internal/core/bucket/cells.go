package bucket

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/zeebo/xxh3"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/storage"
)

// This file finds and keeps the cells in memory. The cells are divided into shards, each with its
// own lock. The owner of a key, which is its tenant and agent, selects the shard, so one lock
// covers all buckets of an agent. A group is all agents that share the limits of one policy, and
// the buckets of groups have separate shards.
//
// A cell is clean if the store has all of its state. A dirty cell waits for the next flush. In a
// deferred cell, only the rows of peers are new, and they wait for a full flush; see deferred.go.
//
// A cell is active if it has a row, or consumption that will become one. A cell is void if its
// agent or counter was deleted, or if the collector has forgotten its key.

// Cells keeps the cells in memory, in shards, and knows which of them the store lacks. It computes
// no limit. A cell that is not clean is in a list of its shard, and stays in memory.
type Cells struct {
	node *commit.Node
	opts *Options

	shards       []shard // first the shards of agents, then the shards of groups
	stats        cellStats
	deferred     deferredCount
	inlineOnDisk inlineFilter
	dropped      droppedRows
	onLimitRow   atomic.Pointer[func(key string)]

	hasOlderMember atomic.Bool // see Table.SetHasOlderMember
}

// cellStats are explained in Stats.
type cellStats struct {
	resident  atomic.Int64
	allocated atomic.Int64 // cells of all slabs, with the free ones

	recovered, merged, implausible, recounted, births, collected, evicted atomic.Uint64
}

// locate returns the shard of a key and the key's hash in it. All buckets of an agent have the
// same hash, so that they are in one shard and can be listed. The agent's usage rows are in that
// shard, too, but each has its own hash, since there are several for each day and model.
func (cs *Cells) locate(key []byte) (*shard, uint64) {
	owner := ownerOf(key)
	if isGroup(key, len(owner)) {
		hash := cs.hashOwner(owner)
		return &cs.shards[cs.groupIndex(hash)], hash
	}
	sh, hash := cs.locateOwner(owner)
	if crdt.Kind(key[0]) == crdt.KindUsage {
		return sh, cs.hashOwner(key)
	}
	return sh, cellHash(hash, key[len(owner):])
}

func (cs *Cells) locateOwner(owner []byte) (*shard, uint64) {
	hash := cs.hashOwner(owner)
	return &cs.shards[cs.shardIndex(hash)], hash
}

// locateGroup returns the number of the shard that has the buckets of a policy's group, and their
// hash. key is what appendGroup makes.
func (cs *Cells) locateGroup(key []byte, tenant, policy string) (int, uint64) {
	hash := cs.hashOwner(key[:1+len(tenant)+1+len(policy)])
	return cs.groupIndex(hash), hash
}

func (cs *Cells) hashOwner(owner []byte) uint64 { return xxh3.HashSeed(owner, cs.opts.Seed) }

// shardIndex is for agents, groupIndex for groups.
func (cs *Cells) shardIndex(hash uint64) int { return int(hash & uint64(cs.opts.Shards-1)) }

func (cs *Cells) groupIndex(hash uint64) int {
	return cs.opts.Shards + int(hash&uint64(cs.opts.groupShards()-1))
}

// removeLocked removes a cell to which neither a dirty list nor a flush refers.
func (cs *Cells) removeLocked(sh *shard, c *cell) {
	_, hash := cs.locate(c.appendKey(nil))
	// Each inline limit has its own bucket, and a new one must find the agent's others. The filter
	// tells it to look for them on the disk.
	if !c.void && c.policy != nil && c.policy.Inline {
		cs.inlineOnDisk.add(hash)
	}
	sh.forgetWallet(c.extra().wallet)
	p := sh.index.probe(tagOf(hash))
	for number, ok := p.next(); ok; number, ok = p.next() {
		if sh.slab.at(number) == c {
			sh.index.remove(tagOf(hash), number)
			sh.slab.release(number)
			cs.stats.resident.Add(-1)
			return
		}
	}
}

// roomLocked returns an error if the write backlog of a shard is full, and then requests a flush
// at once. Until the disk recovers, the node rejects requests about buckets and counters that are
// not in memory. It merges the rows of peers nevertheless.
func (cs *Cells) roomLocked(sh *shard) error {
	if len(sh.dirty) < max(1, cs.opts.WaitingCells/len(cs.shards)) {
		return nil
	}
	cs.node.RequestFlush()
	return errNoRoom
}

// markDirtyLocked has the next flush write c.
func (cs *Cells) markDirtyLocked(sh *shard, c *cell) {
	switch c.dirty {
	case clean:
	case deferred:
		// The cell's waiting rows of peers stay behind, unless mixLocked finds that the cell cannot
		// be written without them, and requests a full flush.
		cs.mixLocked(c)
	default:
		return
	}
	c.dirty, c.order = generationOf(cs.node.NextFlush()), uint32(len(sh.dirty))
	sh.dirty = append(sh.dirty, c)
	// Billed usage is published only with a flush, and the rows of buckets may belong to it. So the
	// shard's urgent rows need a flush, too; see Urgency.
	if c.kind == crdt.KindUsage {
		sh.counted = true
	}
	if len(sh.dirty) == maxDirty/cs.opts.Shards {
		cs.node.RequestFlush()
	}
}

// WatchLimits sets the function that is called when the bucket of a named limit gets a new row.
// Those are all buckets but an agent's own, and their policy is marked as Limited. The function
// must not call the table.
func (cs *Cells) WatchLimits(fn func(key string)) { cs.onLimitRow.Store(&fn) }

func (cs *Cells) noteNewRow(c *cell) {
	if fn := cs.onLimitRow.Load(); fn != nil && c.kind == crdt.KindBucket && c.policy.Limited {
		(*fn)(c.key())
	}
}

// InMemory returns the number of cells in memory.
func (cs *Cells) InMemory() int { return int(cs.stats.resident.Load()) }

// Total returns the sum of all rows of a key. It does not load the cell into memory.
func (cs *Cells) Total(kind crdt.Kind, key string) (total crdt.Total, found bool, err error) {
	var space [keySpace]byte
	name := appendCellKey(space[:0], kind, key)
	sh, hash := cs.locate(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if c := sh.find(hash, name); c != nil {
		return c.total(), true, nil
	}
	if found, err = cs.node.Store.Cell(kind, key, &sh.scratch); err != nil || !found {
		return total, false, err
	}
	return sh.scratch.Total, true, nil
}

// Keys lists the keys of buckets or counters on disk and in memory that begin with a prefix, which
// contains the whole name of an agent or a counter.
func (cs *Cells) Keys(kind crdt.Kind, prefix string) ([]string, error) {
	keys, err := cs.storedKeys(kind, prefix)
	if err != nil {
		return nil, err
	}
	var space [keySpace]byte
	name := appendCellKey(space[:0], kind, prefix)
	sh, hash := cs.locate(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	listed := make(map[string]bool)
	stored := keys // in ascending order; an agent may have many thousands, one for each session
	sh.each(hash, name, func(c *cell) {
		key := c.key()
		_, isStored := slices.BinarySearch(stored, key)
		if !isStored && !listed[key] {
			listed[key] = true
			keys = append(keys, key)
		}
	})
	return keys, nil
}

// storedKeys lists the keys on disk with a prefix.
func (cs *Cells) storedKeys(kind crdt.Kind, prefix string) (keys []string, err error) {
	err = cs.node.Store.Cells(kind, prefix, "", func(key string, _ *storage.Cell) bool {
		keys = append(keys, key)
		return true
	})
	return keys, err
}

// Unsaved calls fn with the cells with a prefix that the disk may not have yet, with some of them
// twice. fn must not call the table.
func (cs *Cells) Unsaved(kind crdt.Kind, prefix string, fn func(key string, total crdt.Total)) {
	shards := cs.shards
	// A prefix that goes beyond the owner selects one shard. That does not hold for buckets,
	// because a group with the owner's name is in another shard.
	if owner := ownerOf(prefix); kind != crdt.KindBucket && len(owner) < len(prefix) {
		shards = shards[cs.shardIndex(cs.hashOwner(appendCellKey(nil, kind, owner))):][:1]
	}
	for i := range shards {
		sh := &shards[i]
		sh.mu.Lock()
		for _, list := range sh.unsaved() {
			for _, c := range list {
				if c.kind == kind && !c.void && strings.HasPrefix(c.borrowKey(), prefix) {
					fn(c.key(), c.total())
				}
			}
		}
		sh.mu.Unlock()
	}
}

// hasActive looks for an active cell of an agent in memory.
func (cs *Cells) hasActive(sh *shard, hash uint64, owner []byte) (found bool) {
	sh.each(hash, owner, func(c *cell) {
		found = found || c.active() && string(ownerOf(c.appendKey(nil))) == string(owner)
	})
	return found
}

// knownLocked reports whether any bucket of the agent has a row.
func (cs *Cells) knownLocked(sh *shard, hash uint64, key []byte) (known bool, err error) {
	owner := ownerOf(key)
	if cs.hasActive(sh, hash, owner) {
		return true, nil
	}
	name := string(owner[1:])
	err = cs.node.Store.Cells(crdt.KindBucket, name, "", func(key string, c *storage.Cell) bool {
		if ownerOf(key) != name {
			return false
		}
		known = len(c.Slots) > 0
		return !known
	})
	return known, err
}

// maxDirty bounds the size of a flush: one begins at once when a shard has its share of so many
// dirty cells.
const maxDirty = 1 << 15

// errNoRoom bounds the cells that wait for a flush while the disk hangs, because they cannot be
// evicted.
var errNoRoom = fmt.Errorf("%w: only buckets and counters in memory are answered for", commit.ErrBacklog)

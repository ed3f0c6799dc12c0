package replica

import (
	"bytes"
	"sync"
	"sync/atomic"

	"github.com/zeebo/xxh3"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/policy"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// shard is one part of the cells in memory. A decision changes only the cell and the first
// cache line of its shard, since that line moves from core to core.
type shard struct {
	mu       sync.Mutex
	consumed uint64 // µtok admitted here since the start
	dirty    []*cell
	index    index

	slab      slab
	deferred  []*cell  // cells that were deferred when they were added
	capturing *capture // of the flush in progress until all is captured, else nil
	flushing  *capture // of the flush in progress until it ends, else nil
	hand      uint32   // where eviction continues
	refunded  uint64   // µtok refunded here since the start
	scratch   storage.Cell
	_         [64]byte // keeps the locks of two shards on different cache lines
}

// cellTable has the buckets, counters and usage sums of a node. All of them are in the store, and those in use also in memory.
// It knows of the cluster only what a bucket needs: the policies, the epochs of agents, and the view of the peers.
type cellTable struct {
	opts     *Options
	run      crdt.Origin
	store    *storage.Store
	counters *counters

	seed        uint64
	agentShards int // the first shards; those of groups follow
	shards      []shard
	policies    atomic.Pointer[policy.Set]
	agentEpochs epochTable
	view        atomic.Pointer[ratelimit.View]
	strict      strictTable
	flushRequests
}

func (t *cellTable) init(o *Options, c *counters, now Instant) {
	t.opts, t.run, t.store, t.counters = o, o.Run, o.Store, c
	t.seed, t.agentShards, t.shards = o.Seed, o.Shards, make([]shard, o.Shards+o.groupShards())
	t.policies.Store(policy.NewSet(now.Mono, o.Default))
	t.view.Store(&ratelimit.View{Members: 1})
	t.requested = make(chan struct{}, 1)
	t.nextFlush.Store(1)
	t.strict.init(now)
}

// locate returns the shard of a key and the key's hash in it. All buckets of an agent have the
// same hash, so that they are in one shard and can be listed. The agent's usage rows are in that
// shard, too, but each has its own hash, since there are several for each day and model.
func (t *cellTable) locate(key []byte) (*shard, uint64) {
	owner := placement(key)
	if isGroup(key, len(owner)) {
		hash := t.hashOwner(owner)
		return &t.shards[t.groupIndex(hash)], hash
	}
	sh, hash := t.locateOwner(owner)
	if crdt.Kind(key[0]) == crdt.KindUsage {
		return sh, t.hashUsage(key)
	}
	return sh, cellHash(hash, key[len(owner):])
}

func (t *cellTable) locateOwner(owner []byte) (*shard, uint64) {
	hash := t.hashOwner(owner)
	return &t.shards[t.shardIndex(hash)], hash
}

func (t *cellTable) hashUsage(key []byte) uint64 { return t.hashOwner(key) }

func (t *cellTable) hashOwner(owner []byte) uint64 { return xxh3.HashSeed(owner, t.seed) }

// shardIndex is for agents, groupIndex for groups.
func (t *cellTable) shardIndex(hash uint64) int { return int(hash & uint64(t.agentShards-1)) }

func (t *cellTable) groupIndex(hash uint64) int {
	return t.agentShards + int(hash&uint64(t.opts.groupShards()-1))
}

// find returns the cell of a key in memory, or nil. It ignores deleted cells.
func (sh *shard) find(hash uint64, key []byte) *cell {
	p := sh.index.probe(tagOf(hash))
	for {
		number, ok := p.next()
		if !ok {
			return nil
		}
		if c := sh.slab.at(number); c.is(key) && !c.void {
			return c
		}
	}
}

// revive restores the cell of a limit that was about to be deleted because it was empty.
func (sh *shard) revive(hash uint64, key []byte) *cell {
	p := sh.index.probe(tagOf(hash))
	for number, ok := p.next(); ok; number, ok = p.next() {
		if c := sh.slab.at(number); c.is(key) && c.void && c.policy != nil && c.policy.Limited {
			c.void = false
			return c
		}
	}
	return nil
}

// each calls fn with all cells of one hash whose key begins with prefix. If prefix is only the
// name of an agent, they include the cells of its sessions.
func (sh *shard) each(hash uint64, prefix []byte, fn func(c *cell)) {
	sh.eachOf(hash, prefix, fn)
	sh.eachSession(hash, prefix, fn)
}

// eachOf is each without the cells of sessions.
func (sh *shard) eachOf(hash uint64, prefix []byte, fn func(c *cell)) {
	var space [keySpace]byte
	p := sh.index.probe(tagOf(hash))
	for number, ok := p.next(); ok; number, ok = p.next() {
		c := sh.slab.at(number)
		if !c.void && bytes.HasPrefix(c.appendKey(space[:0]), prefix) {
			fn(c)
		}
	}
}

// removeLocked removes a cell to which neither a dirty list nor a flush refers.
func (t *cellTable) removeLocked(sh *shard, c *cell) {
	_, hash := t.locate(c.appendKey(nil))
	p := sh.index.probe(tagOf(hash))
	for number, ok := p.next(); ok; number, ok = p.next() {
		if sh.slab.at(number) == c {
			sh.index.remove(tagOf(hash), number)
			sh.slab.release(number)
			t.counters.resident.Add(-1)
			return
		}
	}
}

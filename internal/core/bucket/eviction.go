package bucket

import (
	"fmt"
	"runtime"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/escrow"
)

// evictAge is how long a cell must be unused before it is evicted. If a shard is a quarter above its bound, the cells of that time
// do not fit into memory, and only those of the present tick stay.
const evictAge = time.Second

// tickShift makes the unit in which cells remember when they were used: 2^27 ns,
// so that 32 bits last for years.
const tickShift = 27

func tickOf(mono int64) uint32 { return uint32(mono >> tickShift) }

// evictionBatch bounds the cells that eviction examines while calls wait for the lock of their shard.
const evictionBatch = 1024

// Evict removes cells above Options.ResidentCells from memory, by the clock algorithm. Cells that wait for a flush stay.
//
// All cells of an agent are in one shard, and a shard never frees its slab. So once the slabs have reached the bound, each shard keeps
// only an equal part of it. Otherwise agents with many sessions would make one slab after another as large as the whole bound.
func (t *Table) Evict(now crdt.Instant) {
	if t.stats.allocated.Load() <= int64(t.opts.ResidentCells) {
		return
	}
	for i := range t.shards {
		t.evictFrom(&t.shards[i], now)
	}
}

func (t *Table) evictFrom(sh *shard, now crdt.Instant) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	part := t.opts.ResidentCells / t.opts.Shards
	over := sh.slab.inUse() - part
	crowded := over > part/4
	most := min(4*over+64, int(sh.slab.next))
	for looked := 1; looked <= most && sh.slab.inUse() > part; looked++ {
		sh.hand = (sh.hand + 1) % sh.slab.next
		if c := sh.slab.at(sh.hand); c.kind != 0 && t.evictable(c, now, crowded) {
			t.removeLocked(sh, c)
			t.stats.evicted.Add(1)
		}
		if looked%evictionBatch == 0 {
			sh.mu.Unlock()
			runtime.Gosched()
			sh.mu.Lock()
		}
	}
}

// roomLocked returns an error if the write backlog of a shard is full: requests about a bucket or counter that is not
// resident are rejected until the disk recovers. Rows of peers are merged nevertheless. The flush does not wait for its
// tick.
func (t *Table) roomLocked(sh *shard) error {
	if len(sh.dirty) < max(1, t.opts.WaitingCells/len(t.shards)) {
		return nil
	}
	t.node.RequestFlush()
	return errNoRoom
}

func (t *Table) evictable(c *cell, now crdt.Instant, crowded bool) bool {
	age := evictAge
	if crowded {
		age = 0
	}
	if c.dirty != clean || c.void || c.marks().want != 0 || tickOf(now.Mono)-c.used <= tickOf(age.Nanoseconds()) {
		return false
	}
	if s := c.strict(); s != nil && c.policy.Strict && s.Kind() == escrow.Refilling && !t.strictOf(c, now).Full(now.Mono) {
		return false // the time in which it refills counts only here
	}
	if c.kind != crdt.KindBucket || c.policy.CountsOnly || c.bucket.Level(now.Mono, c.limit(), t.view.Load()) >= 0 {
		return true
	}
	// A bucket on disk keeps its debt, but forgets the shares held for peers. A debtor must not gain by that.
	return crowded && !c.bucket.HasPredictions()
}

// errNoRoom bounds the cells that wait for a flush while the disk hangs, because they cannot be evicted.
var errNoRoom = fmt.Errorf("%w: only buckets and counters in memory are answered for", commit.ErrBacklog)

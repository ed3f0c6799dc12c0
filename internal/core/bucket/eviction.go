package bucket

import (
	"runtime"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// This file bounds the memory of the cells. Eviction removes a cell only from memory, and its next
// use loads it from the store again. The cells are divided into shards with separate locks, and a
// shard allocates them from its slab.
//
// The clock algorithm moves a position, the hand, around the slab, and removes the unused cells
// that it passes. Each call continues where the last one has stopped.

// evictAge is how long a cell must be unused before it is evicted. A shard that is more than a
// quarter above its bound is crowded, and cannot wait that long. It evicts a cell unless the cell
// was used in the present tick; see tickShift.
const evictAge = time.Second

// tickShift makes the unit in which cells remember when they were used: 2^27 ns,
// so that 32 bits last for years.
const tickShift = 27

func tickOf(mono int64) uint32 { return uint32(mono >> tickShift) }

// evictionBatch bounds the cells that eviction examines while calls wait for the lock of their
// shard.
const evictionBatch = 1024

// Evict removes cells above Options.ResidentCells from memory, by the clock algorithm. Cells that
// wait for a flush stay.
//
// All cells of an agent are in one shard, and a shard never frees its slab. So once the slabs have
// reached the bound, each shard keeps only an equal part of it. Otherwise agents with many
// sessions would make one slab after another as large as the whole bound.
func (cl *Collector) Evict(now crdt.Instant) {
	if cl.cells.stats.allocated.Load() <= int64(cl.opts.ResidentCells) {
		return
	}
	for i := range cl.cells.shards {
		cl.evictFrom(&cl.cells.shards[i], now)
	}
}

func (cl *Collector) evictFrom(sh *shard, now crdt.Instant) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	part := cl.opts.ResidentCells / cl.opts.Shards
	over := sh.slab.inUse() - part
	crowded := over > part/4
	// One call examines cells in proportion to the excess, and goes around the slab at most once.
	// If it finds too few unused cells, the next call continues.
	most := min(4*over+64, int(sh.slab.next))
	for looked := 1; looked <= most && sh.slab.inUse() > part; looked++ {
		sh.hand = (sh.hand + 1) % sh.slab.next
		if c := sh.slab.at(sh.hand); c.kind != 0 && cl.binder.evictable(c, now, crowded) {
			cl.handover.noteEvictionLocked(c, now)
			cl.cells.removeLocked(sh, c)
			cl.cells.stats.evicted.Add(1)
		}
		if looked%evictionBatch == 0 {
			sh.mu.Unlock()
			runtime.Gosched()
			sh.mu.Lock()
		}
	}
}

// unloadEndedSum removes the sum of an allowance from memory once its period is closed. Such sums are never
// deleted, and each lookup of an agent's bucket passes all its cells in memory. So they would slow down every
// call of a customer, more with each month.
func (cl *Collector) unloadEndedSum(now crdt.Instant, key string, k *crdt.LimitKey) {
	if !k.IsAllowance() || !ratelimit.ClosedUnit(k.Unit, k.Start*1000, now.Wall) {
		return
	}
	var space [keySpace]byte
	name := appendCellKey(space[:0], crdt.KindBucket, key)
	sh, hash := cl.cells.locate(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if c := sh.find(hash, name); c != nil && cl.binder.evictable(c, now, false) {
		cl.cells.removeLocked(sh, c)
	}
}

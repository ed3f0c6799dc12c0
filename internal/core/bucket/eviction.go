package bucket

import (
	"fmt"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
)

// evictAge is how long a cell must be unused before it is evicted. If the table is a quarter above its bound, the cells of that time
// do not fit into memory, and only those of the present tick stay.
const evictAge = time.Second

// tickShift makes the unit in which cells remember when they were used: 2^27 ns,
// so that 32 bits last for years.
const tickShift = 27

func tickOf(mono int64) uint32 { return uint32(mono >> tickShift) }

// Evict removes cells above Options.ResidentCells from memory, by the clock algorithm. Cells that wait for a flush stay, and so do buckets
// in debt: a bucket on disk forgets the shares held for peers, and a debtor must not gain by that.
func (t *Table) Evict(now crdt.Instant) {
	over := t.stats.resident.Load() - int64(t.opts.ResidentCells)
	if over <= 0 {
		return
	}
	age := evictAge
	if over > int64(t.opts.ResidentCells/4) {
		age = 0
	}
	quota := int(over)/len(t.shards) + 1
	for i := range t.shards {
		sh := &t.shards[i]
		sh.mu.Lock()
		t.evictLocked(sh, now, quota, age)
		sh.mu.Unlock()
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

func (t *Table) evictLocked(sh *shard, now crdt.Instant, quota int, age time.Duration) {
	for looked := 0; quota > 0 && looked < 4*quota+64 && sh.slab.next > 0; looked++ {
		sh.hand++
		if sh.hand >= sh.slab.next {
			sh.hand = 0
		}
		c := sh.slab.at(sh.hand)
		if c.kind == 0 || !t.evictable(c, now, age) {
			continue
		}
		t.removeLocked(sh, c)
		t.stats.evicted.Add(1)
		quota--
	}
}

func (t *Table) evictable(c *cell, now crdt.Instant, age time.Duration) bool {
	if c.dirty != clean || c.void || c.marks().want != 0 || tickOf(now.Mono)-c.used <= tickOf(age.Nanoseconds()) {
		return false
	}
	if s := c.strict(); s != nil && c.policy.Strict && s.kind == refilling && !t.strictOf(c, now).full(now.Mono) {
		return false // the time in which it refills counts only here
	}
	return c.kind != crdt.KindBucket || c.policy.CountsOnly || c.bucket.Level(now.Mono, c.limit(), t.view.Load()) >= 0
}

// errNoRoom bounds the cells that wait for a flush while the disk hangs, because they cannot be evicted.
var errNoRoom = fmt.Errorf("%w: only buckets and counters in memory are answered for", commit.ErrBacklog)

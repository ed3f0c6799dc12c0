package replica

import (
	"container/heap"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/keyvalue"
	"github.com/openclaw/clawd/storage"
)

// An expired value becomes a tombstone with the same version and writer. So all nodes get the
// same register without an exchange, and a write from before the expiry that arrives late
// still wins. The bytes of the value leave the disk, and watchers receive the deletion.

// expiryQueue has the keys whose values will expire, the next one first. A key may be in it
// several times, and may have another value by then. The merge lock guards it.
type expiryQueue struct {
	keys     expiryHeap
	complete bool // no key is missing; else the walk over all registers finds the others
	dropped  bool // the queue was full at some time since that walk began
}

// maxExpiring bounds the memory of the queue, some 100 bytes a key.
const maxExpiring = 1 << 18

type expiringKey struct {
	at  int64 // unix ms
	key string
}

type expiryHeap []expiringKey

func (h expiryHeap) Len() int           { return len(h) }
func (h expiryHeap) Less(i, j int) bool { return h[i].at < h[j].at }
func (h expiryHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *expiryHeap) Push(x any)        { *h = append(*h, x.(expiringKey)) }
func (h *expiryHeap) Pop() any {
	last := len(*h) - 1
	x := (*h)[last]
	(*h)[last] = expiringKey{}
	*h = (*h)[:last]
	return x
}

func (q *expiryQueue) add(at int64, key string) {
	if len(q.keys) >= maxExpiring {
		q.complete, q.dropped = false, true
		return
	}
	heap.Push(&q.keys, expiringKey{at, key})
}

// due removes the next key if its time has come.
func (q *expiryQueue) due(wall int64) (key string, found bool) {
	if len(q.keys) == 0 || q.keys[0].at > wall {
		return "", false
	}
	return heap.Pop(&q.keys).(expiringKey).key, true
}

// walked ends a walk over all registers.
func (q *expiryQueue) walked() { q.complete, q.dropped = !q.dropped, false }

// expiryBatch is the number of values that expire per lock acquisition, maxExpiriesPerTick per
// call of Tick.
const (
	expiryBatch        = 64
	maxExpiriesPerTick = 20_000
)

// expiryTime is the wall time by which values become tombstones: that of this node, but no
// later than what the clocks of more than half of the members show. If a node whose clock
// is ahead went by that clock alone, others could receive the tombstone of a value that is
// live, and never the value. Called with the merge lock held.
func (rep *replication) expiryTime(now Instant) int64 {
	starting := now.Mono-rep.startMono < rep.opts.MessageLife.Nanoseconds()
	clocks := []int64{now.Wall}
	for _, n := range rep.otherMembers() {
		if p := rep.peers[n]; p.clock != 0 {
			clocks = append(clocks, p.clock+now.Mono/int64(time.Millisecond))
		} else if starting {
			clocks = append(clocks, 0) // its clock is unknown until its first message
		}
	}
	slices.Sort(clocks)
	return min(now.Wall, clocks[(len(clocks)-1)/2])
}

// expireValues turns values that have expired into tombstones.
func (kv *keyValues) expireValues(now Instant) {
	for n := 0; n < maxExpiriesPerTick; n += expiryBatch {
		if !kv.expireBatch(now) {
			return
		}
	}
}

func (kv *keyValues) expireBatch(now Instant) (more bool) {
	kv.merge.Lock()
	defer kv.merge.Unlock()
	var smaller storage.Batch
	wall := kv.members.expiryTime(now)
	more = true
	for range expiryBatch {
		key, found := kv.expiring.due(wall)
		if !found {
			more = false
			break
		}
		if err := kv.expireValue(now, wall, key, &smaller); err != nil {
			kv.store.Fail(err)
			return false
		}
	}
	if err := kv.store.CommitSmaller(&smaller); err != nil {
		return false // the store has failed, which the next flush reports
	}
	return more
}

// expireValue stages the tombstone of one value. While the disk is full, the store refuses
// flushes, so the tombstone is also in a batch that only frees space.
func (kv *keyValues) expireValue(now Instant, wall int64, key string, smaller *storage.Batch) error {
	reg, found, err := kv.register(key)
	if err != nil || !found || !isExpiredValue(wall, key, &reg) {
		return err
	}
	k, err := crdt.ParseRegisterKey(key)
	if err != nil {
		return err
	}
	// Since the expiry, the key may have become a counter, of which watchers know.
	_, counter, err := kv.counterValue(k.Tenant, k.Name, reg.Version)
	if err != nil {
		return err
	}
	w := &registerWrite{key: key, reg: tombstoneOf(reg)}
	if kv.store.Full() && !kv.regs.has(key) { // else a flush may be writing a newer one
		smaller.PutRegister(key, w.reg)
	}
	kv.stageWrite(now, w) // not as a change: that would look for older counters again
	if _, refers := keyvalue.IsReference(&reg); refers {
		kv.kvChanged(k, w.reg)
	}
	kv.regs.mu.Lock()
	w.changed = !counter
	kv.regs.mu.Unlock()
	return nil
}

func isExpiredValue(wall int64, key string, reg *crdt.Register) bool {
	return !reg.Deleted && pastExpiry(wall, key, reg)
}

// pastExpiry also reports the tombstone of an expired value. For a moment, nodes differ in which
// of the two they have, so consistency checks ignore both.
func pastExpiry(wall int64, key string, reg *crdt.Register) bool {
	return key[0] == crdt.SpaceKV && reg.ExpiresAt != 0 && reg.ExpiresAt <= wall
}

// expiredTooEarly reports whether one of two registers is the tombstone of the other although
// its value has not expired yet by this node's clock. A node whose clock is ahead must not
// delete the value on others.
func expiredTooEarly(wall int64, key string, a, b *crdt.Register) bool {
	return key[0] == crdt.SpaceKV && a.Version == b.Version && a.Writer == b.Writer && a.ExpiresAt == b.ExpiresAt &&
		a.ExpiresAt > wall && a.Deleted != b.Deleted
}

// tombstoneOf returns the tombstone of an expired value, with the same place in the index.
func tombstoneOf(reg crdt.Register) crdt.Register {
	reg.Deleted, reg.Value, reg.Meta = true, nil, ""
	return reg
}

package register

import (
	"container/heap"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/commit"
	"github.com/openclaw/clawd/storage"
)

// An expired value becomes a tombstone with the same version and writer. So all nodes get the
// same register without an exchange, and a write from before the expiry that arrives late
// still wins. The bytes of the value leave the disk, and watchers receive the deletion.

// expiryQueue has the keys whose values will expire, the next one first. A key may be in it
// several times, and may have another value by then. The state lock guards it.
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
	// lingers reports that the value has expired, and that a flush has listed it as changed for that.
	lingers bool
}

type expiryHeap []expiringKey

func (h expiryHeap) Len() int { return len(h) }

func (h expiryHeap) Less(i, j int) bool { return h[i].at < h[j].at }

func (h expiryHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }

func (h *expiryHeap) Push(x any) { *h = append(*h, x.(expiringKey)) }

func (h *expiryHeap) Pop() any {
	last := len(*h) - 1
	x := (*h)[last]
	(*h)[last] = expiringKey{}
	*h = (*h)[:last]
	return x
}

func (q *expiryQueue) add(k expiringKey) {
	if len(q.keys) >= maxExpiring {
		q.complete, q.dropped = false, true
		return
	}
	heap.Push(&q.keys, k)
}

// due removes the next key if its time has come.
func (q *expiryQueue) due(wall int64) (k expiringKey, found bool) {
	if len(q.keys) == 0 || q.keys[0].at > wall {
		return k, false
	}
	return heap.Pop(&q.keys).(expiringKey), true
}

// walked ends a walk over all registers.
func (q *expiryQueue) walked() { q.complete, q.dropped = !q.dropped, false }

// expiryBatch is the number of values that expire per lock acquisition, maxExpiriesPerTick per
// call of Tick.
const (
	expiryBatch        = 64
	maxExpiriesPerTick = 20_000
)

// tombstoneOf returns the tombstone of an expired value, with the same place in the index.
func tombstoneOf(reg crdt.Register) crdt.Register {
	reg.Deleted, reg.Value, reg.Meta = true, nil, ""
	return reg
}

// Expire turns values that have expired into tombstones. Call it about once a second.
func (s *Store) Expire(now crdt.Instant, members Members) {
	for n := 0; n < maxExpiriesPerTick; n += expiryBatch {
		if !s.expireBatch(now, members) {
			return
		}
	}
}

func (s *Store) expireBatch(now crdt.Instant, members Members) (more bool) {
	tx := s.node.Begin(now)
	defer tx.End()
	var smaller storage.Batch
	wall, heard := members.ExpiryTime(tx), members.HeardAll(tx)
	more = true
	for range expiryBatch {
		key, found := s.expiring.due(wall)
		if !found {
			more = false
			break
		}
		if err := s.expireValue(tx, wall, heard, key, &smaller); err != nil {
			s.node.Store.Fail(err)
			return false
		}
	}
	if err := s.node.Store.CommitSmaller(&smaller); err != nil {
		return false // the store has failed, which the next flush reports
	}
	return more
}

// expireValue stages the tombstone of one value. While the disk is full, the store refuses flushes, so the tombstone is also in a
// batch that only frees space.
func (s *Store) expireValue(tx commit.Tx, wall, heard int64, due expiringKey, smaller *storage.Batch) error {
	key := due.key
	reg, found, err := s.Get(key)
	if err != nil || !found || !s.isExpiredValue(wall, key, &reg) {
		return err
	}
	if s.lingers(wall, heard, key, &reg) {
		s.expiring.add(expiringKey{wall + max(1, (wall-reg.ExpiresAt)/2), key, true})
		if !due.lingers {
			s.buffer.stage(&write{key: key, reg: reg, changed: true}, s.node.Run)
		}
		return nil
	}
	k, err := crdt.ParseRegisterKey(key)
	if err != nil {
		return err
	}
	changed, err := s.spaceOf(key).Expire(tx, k, reg)
	if err != nil {
		return err
	}
	w := &write{key: key, reg: tombstoneOf(reg)}
	if s.node.Store.Full() && !s.buffer.has(key) { // else a flush may be writing a newer one
		smaller.PutRegister(key, w.reg)
	}
	s.stage(tx, w)
	s.buffer.mu.Lock()
	w.changed = changed
	s.buffer.mu.Unlock()
	return nil
}

// lingers reports whether an expired value cannot become a tombstone yet.
func (s *Store) lingers(wall, heard int64, key string, reg *crdt.Register) bool {
	lingers := s.spaceOf(key).Lingers
	return lingers != nil && lingers(*reg) && !s.Final(wall, heard, reg.ExpiresAt)
}

// Final reports whether no member can have extended an expiry without this node knowing it. heard is the result of Members.HeardAll.
// A member that stays silent is not awaited for ever.
func (s *Store) Final(wall, heard, expiresAt int64) bool {
	return expiresAt <= max(heard, wall-s.opts.Tombstones.Milliseconds()/2)
}

func (s *Store) isExpiredValue(wall int64, key string, reg *crdt.Register) bool {
	return !reg.Deleted && s.PastExpiry(wall, key, reg)
}

// PastExpiry reports whether a register is an expired value or its tombstone. For a moment, nodes differ in which of the two they
// have, so consistency checks ignore both.
func (s *Store) PastExpiry(wall int64, key string, reg *crdt.Register) bool {
	return reg.ExpiresAt != 0 && reg.ExpiresAt <= wall && s.spaceOf(key).Expire != nil
}

// expiredTooEarly reports whether one of two registers is the tombstone of the other although its value has not expired yet by
// this node's clock. A node whose clock is ahead must not delete the value on others.
func (s *Store) expiredTooEarly(wall int64, key string, a, b *crdt.Register) bool {
	return s.spaceOf(key).Expire != nil && a.Version == b.Version && a.Writer == b.Writer && a.ExpiresAt == b.ExpiresAt &&
		a.ExpiresAt > wall && a.Deleted != b.Deleted
}

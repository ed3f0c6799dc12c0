package register

import (
	"container/heap"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/storage"
)

// An expired value becomes a tombstone with the same version and writer. So all nodes get the
// same register without an exchange, and a write from before the expiry that arrives late
// still wins. The bytes of the value leave the disk. The tombstone gets a new place in the
// index, like every other change, so that a watch that resumes receives the deletion.

// expiryQueue has the keys whose values will expire, the next one first. A key may be in it
// several times, and may have another value by then. The state lock guards it.
type expiryQueue struct {
	keys       expiryHeap
	incomplete bool // keys are missing, which the walk over all registers finds
	dropped    bool // the queue was full at some time since that walk began
}

// maxExpiring bounds the memory of the queue, some 100 bytes a key.
const maxExpiring = 1 << 18

type expiringKey struct {
	at  int64 // unix ms
	key string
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

func (q *expiryQueue) add(at int64, key string) {
	if len(q.keys) >= maxExpiring {
		q.incomplete, q.dropped = true, true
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
func (q *expiryQueue) walked() { q.incomplete, q.dropped = q.dropped, false }

// expiryBatch is the number of values that expire per lock acquisition, maxExpiriesPerTick per
// call of Tick.
const (
	expiryBatch        = 64
	maxExpiriesPerTick = 20_000
)

// tombstoneOf returns the tombstone of an expired value, with the same place in the index.
func tombstoneOf(reg crdt.Register) crdt.Register {
	reg.Deleted = true
	reg.Value = nil
	reg.Meta = ""
	return reg
}

// Expire turns values that have expired into tombstones. Call it about once a second.
func (s *Store) Expire(now crdt.Instant, members Members) {
	if err := s.requeue(now); err != nil {
		s.node.Store.Fail(err)
	}
	for n := 0; n < maxExpiriesPerTick; n += expiryBatch {
		if !s.expireBatch(now, members) {
			return
		}
	}
}

// The bounds of one call of requeue.
const (
	requeueRegisters = 20_000
	requeueBytes     = 128 << 20
)

// requeueing is how far requeue has come.
type requeueing struct {
	space int // index in Store.order
	from  string
	live  int64 // bytes of the registers of the space so far
}

// requeue takes one step of the scan that queues the values of earlier runs. It also finds the space that those runs have freed.
func (s *Store) requeue(now crdt.Instant) error {
	r := &s.requeued
	for r.space < len(s.order) && s.order[r.space].Expire == nil {
		r.space++
	}
	if r.space == len(s.order) {
		return nil
	}
	var found []expiringKey
	registers := 0
	bytes := 0
	ended := true
	err := s.node.Store.PeekRegisters(string(s.order[r.space].ID), r.from, func(key string, reg crdt.Register) bool {
		if reg.ExpiresAt != 0 && !reg.Deleted {
			found = append(found, expiringKey{at: reg.ExpiresAt, key: key})
		}
		r.from = key
		r.live += int64(storedBytes(key, &reg))
		registers = registers + 1
		bytes = bytes + len(reg.Value)
		ended = registers < requeueRegisters && bytes < requeueBytes
		return ended
	})
	if ended && err == nil {
		s.node.Store.NoteLive(string(s.order[r.space].ID), r.live)
	}
	if ended {
		*r = requeueing{space: r.space + 1}
	}
	defer s.node.Begin(now).End()
	for _, k := range found {
		s.expiring.add(k.at, k.key)
	}
	return err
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
			key, found = s.lingering.due(s.FinalTime(wall, heard))
		}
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
func (s *Store) expireValue(tx commit.Tx, wall, heard int64, key string, smaller *storage.Batch) error {
	reg, found, err := s.Get(key)
	if err != nil || !found || !s.isExpiredValue(wall, key, &reg) {
		return err
	}
	if reg.ExpiresAt > s.provenFor(tx.Now, &reg) {
		return nil // the clock may be wrong; the walk over all registers finds the value again
	}
	if s.lingers(wall, heard, key, &reg) {
		s.linger(wall, key, reg)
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
	s.node.Store.NoteFreed(len(reg.Value))
	w := s.repeated(key, tombstoneOf(reg))
	if s.node.Store.Full() && !s.buffer.has(key) { // else a flush may be writing a newer one
		smaller.PutRegister(key, tombstoneOf(reg))
	}
	s.stage(tx, w)
	if changed {
		s.showToWatchers(w)
	}
	return nil
}

// NoteJump takes the wall time at which the last jump of the clock has ended.
func (s *Store) NoteJump(wall int64) { s.jumped.Store(wall) }

// provenFor returns the time by which a register may be deleted. A register that was written after
// all jumps ages by the wall clock, so that short-lived ones do not pile up after a downtime.
func (s *Store) provenFor(now crdt.Instant, reg *crdt.Register) int64 {
	written := reg.Version.WallMS()
	if written >= s.jumped.Load() && written > now.Proven()+crdt.MaxSkew.Milliseconds() {
		return now.Wall
	}
	return now.Proven()
}

// usualLingering is how long, in ms, a value lingers at most while all members are in contact.
const usualLingering = 5000

// linger keeps an expired value for later, and tells watchers at once. Its tombstone will have a new place in the index. If that takes
// long, the value gets one, too.
func (s *Store) linger(wall int64, key string, reg crdt.Register) {
	w := &write{key: key, reg: reg}
	if late := reg.ExpiresAt + usualLingering; wall < late {
		s.expiring.add(late, key)
	} else {
		w = s.repeated(key, reg)
	}
	s.lingering.add(reg.ExpiresAt, key)
	w.changed = true
	s.buffer.stage(w, s.node.Run)
}

// lingers reports whether an expired value cannot become a tombstone yet.
func (s *Store) lingers(wall, heard int64, key string, reg *crdt.Register) bool {
	lingers := s.spaceOf(key).Lingers
	return lingers != nil && lingers(*reg) && reg.ExpiresAt > s.FinalTime(wall, heard)
}

// FinalTime returns the latest expiry that no member can have extended without this node knowing it. heard is the result of
// Members.HeardAll. A member that stays silent is not awaited for ever.
func (s *Store) FinalTime(wall, heard int64) int64 {
	return max(min(wall, heard), wall-s.opts.Tombstones.Milliseconds()/2)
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

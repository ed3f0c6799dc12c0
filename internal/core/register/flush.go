package register

import (
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/storage"
)

// Pulls find a register through the index, which lists it under the run and the sequence number
// (seq) of its latest change. The invariant is that each stored register has exactly one entry
// there. So a flush writes the register, adds its new entry and deletes its old entry in one
// batch, and treats its timer in the same way.
//
// Suppose that k is listed under A's seq 5, and B overwrites it with its seq 8. Without the new
// entry, this node would not pass the write on. With the old entry left behind, A's run would seem
// to have a register for ever, and could never be purged.
//
// BeginFlush moves the waiting changes from buffer.pending to buffer.flushing, and Write fills the
// batch. EndFlush follows a success, and RevertFlush a failure. New writes become pending
// meanwhile. The key and the time of the expiry identify a timer.

// Changes are the registers of one flush.
type Changes struct {
	writes []*write
	own    int // the number of those that this node has written
	timers timerChanges
}

// BeginFlush takes the registers that changed since the last flush, in the order of their keys.
// Those of this node get the seqs after seq; upto is the last one.
func (s *Store) BeginFlush(_ commit.Tx, seq uint64) (c Changes, upto uint64) {
	b := &s.buffer
	b.mu.Lock()
	defer b.mu.Unlock()
	b.flushing, b.pending = b.pending, nil
	b.flushingBytes, b.pendingBytes = b.pendingBytes, 0
	c.timers, s.timers = s.timers, timerChanges{}
	c.writes = slices.AppendSeq(make([]*write, 0, len(b.flushing)), maps.Values(b.flushing))
	slices.SortFunc(c.writes, func(x, y *write) int { return strings.Compare(x.key, y.key) })
	for _, w := range c.writes {
		if w.own {
			c.own++
			seq++
			w.reg.Origin, w.reg.Seq = s.node.Run, seq
		}
	}
	return c, seq
}

// Len returns the number of registers.
func (c Changes) Len() int { return len(c.writes) }

// OwnLen returns the number of registers in Own.
func (c Changes) OwnLen() int { return c.own }

// MostlyDeletes reports whether deletions take more than half of the bytes of the registers.
func (c Changes) MostlyDeletes() bool {
	balance := 0
	for _, w := range c.writes {
		if w.drop || w.reg.Deleted {
			balance += w.bytes()
		} else {
			balance -= w.bytes()
		}
	}
	return balance > 0
}

// Own returns the registers that this node wrote or republished.
func (c Changes) Own() iter.Seq2[string, *crdt.Register] {
	return c.where(func(w *write) bool { return w.own })
}

// Changed returns the registers with a new value, whichever node wrote them.
func (c Changes) Changed() iter.Seq2[string, *crdt.Register] {
	return c.where(func(w *write) bool { return w.changed })
}

func (c Changes) where(match func(*write) bool) iter.Seq2[string, *crdt.Register] {
	return func(yield func(string, *crdt.Register) bool) {
		for _, w := range c.writes {
			if match(w) && !yield(w.key, &w.reg) {
				return
			}
		}
	}
}

// Write adds the registers of a flush to its batch, and moves their index entries and timers.
func (s *Store) Write(c Changes, batch *storage.Batch) {
	for _, t := range c.timers.fired {
		batch.DeleteTimer(t)
	}
	s.flushingFired = len(c.timers.fired)
	s.flushingTimers = slices.Clip(c.timers.set)
	for _, w := range c.writes {
		// fresh means that the disk has nothing under the key. drop deletes the register without a
		// tombstone. timed means that the value is new, and so gets a timer if it has an expiry.
		stays := !w.fresh && s.leaveIndex(batch, w)
		if w.drop {
			batch.DeleteRegister(w.key)
			// A drop has the listing of the stored register, so leaveIndex has kept that entry.
			batch.DeleteIndex(w.reg.Origin, w.reg.Seq)
			continue
		}
		batch.PutRegister(w.key, w.reg)
		if !stays {
			batch.PutIndex(w.reg.Origin, w.reg.Seq, crdt.KindRegister, w.key)
		}
		if w.timed && s.needsTimer(w.key, &w.reg) {
			s.flushingTimers = append(s.flushingTimers, expiryTimer(w.key, w.reg.ExpiresAt))
		}
	}
	for _, t := range s.flushingTimers {
		batch.PutTimer(t)
	}
}

// leaveIndex deletes what the stored state of a register has beside its record: its large value,
// its timer if the expiry has changed, and its index entry. stays reports that the register keeps
// its listing in the index, so that the entry was not deleted.
func (s *Store) leaveIndex(batch *storage.Batch, w *write) (stays bool) {
	// former is the listing of the stored state in the index, if memory knows it. The seq 0 means
	// that it is unknown, and must be read from the disk.
	old := w.former
	if old.Seq == 0 {
		reg, found, err := s.node.Store.Head(w.key)
		if err != nil {
			s.node.Store.Halt(err) // the old entry would stay for ever
		}
		if !found {
			return false
		}
		old = listingOf(w.key, &reg)
	}
	if old.IsLarge {
		batch.DeleteLargeValue(w.key)
	}
	// With an unchanged expiry, the stored timer also serves the new state. Only a space with
	// Expire has timers.
	if old.ExpiresAt != 0 && old.ExpiresAt != w.reg.ExpiresAt && s.spaceOf(w.key).Expire != nil {
		batch.DeleteTimer(expiryTimer(w.key, old.ExpiresAt))
	}
	if old.Origin == w.reg.Origin && old.Seq == w.reg.Seq {
		return true
	}
	batch.DeleteIndex(old.Origin, old.Seq)
	return false
}

// FreeDeleted removes the large values that the tombstones of a flush replace, although the flush
// does not fit on the full disk. A large value has a record of its own. Its head stays, and so does
// its entry in the index.
//
// A crash before the flush loses the tombstone, and leaves a head without a value. The node then
// fetches the value again. So a value goes only if isOnPeers reports that a peer has acknowledged
// the write of its head.
func (s *Store) FreeDeleted(c Changes, isOnPeers func(*crdt.Register) bool) error {
	for _, w := range c.writes {
		if !w.reg.Deleted || w.drop || w.isFreed {
			continue
		}
		head, found, err := s.node.Store.Head(w.key)
		if err != nil {
			return err
		}
		w.isFreed = !found || !storage.IsLarge(w.key, &head)
		if w.isFreed || !isOnPeers(&head) {
			continue
		}
		var smaller storage.Batch
		smaller.DeleteLargeValue(w.key)
		if w.isFreed, err = s.node.Store.CommitDeletions(&smaller); err != nil || !w.isFreed {
			return err
		}
	}
	return nil
}

// EndFlush ends a flush that is durable.
func (s *Store) EndFlush(generation uint64) {
	// Expiry scans the stored timers with cursors, which may have passed the times of the new ones.
	// include moves the cursors back, so that these timers fire.
	s.cursors.include(s.flushingTimers)
	s.flushingTimers = nil
	s.cursors.include(s.cursors.takeSkipped())
	s.unsavedFired.Add(-int64(s.flushingFired))
	s.flushingFired = 0
	b := &s.buffer
	b.mu.Lock()
	defer b.mu.Unlock()
	for key, w := range b.flushing {
		switch {
		case !s.caches(key):
		case w.drop:
			b.cache.put(key, &crdt.Register{}, false)
		default:
			b.cache.put(key, &w.reg, true)
		}
	}
	b.flushing = nil
	b.flushingBytes = 0
	b.completed = generation
}

// RevertFlush makes the registers of a failed flush pending again, unless they were overwritten
// meanwhile.
func (s *Store) RevertFlush(c Changes) {
	defer s.node.Read().End()
	s.timers.fired = append(c.timers.fired, s.timers.fired...)
	s.timers.set = append(c.timers.set, s.timers.set...)
	b := &s.buffer
	b.mu.Lock()
	defer b.mu.Unlock()
	b.flushing, b.flushingBytes = nil, 0
	for _, w := range c.writes {
		if later := b.pending[w.key]; later != nil {
			// Suppose that the disk lists k under seq 5, and that w was to move it to 6. The later
			// write has taken 6 as its former listing, and would leave 5 in the index for ever.
			// Without a former listing, the next flush reads the true one from the disk.
			//
			// later.fresh needs no reset: a lookup of the key has found w, so it is not set.
			later.former = listing{}
			later.timed = later.timed || w.timed
			later.changed = later.changed || w.changed // The later write may only repeat the value of w.
			continue
		}
		// The next BeginFlush numbers an own write again. A peer's write keeps the peer's seq.
		if w.own {
			w.reg.Seq = 0
		}
		w.fresh, w.former = false, listing{} // the failed commit may have written it
		b.put(w)
	}
}

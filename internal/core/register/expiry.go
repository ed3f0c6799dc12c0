package register

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/storage"
)

// Each node expires values by itself, and an expiry must not undo a later write. So the invariant
// is that an expired value becomes a tombstone with the same version and writer. With these equal,
// a tombstone wins against a value, so it replaces just the value that has expired. All nodes get
// the same register without an exchange.
//
// Suppose that A writes k at 10:00:00 with a life of one minute, and B overwrites k at 10:00:30
// while it is cut off. At 10:01:00, A turns its value into a tombstone with the version 10:00:00,
// and B's value wins when it arrives. A tombstone with the version 10:01:00 would delete B's value
// on every node.
//
// The bytes of the value leave the disk. The tombstone gets a new listing in the index, which lists
// the registers in the order of their changes, so that a watch that resumes receives the deletion.
//
// A tombstone cannot be undone, so an expired value stays on the disk in two cases; see waitsIn.
// It lingers if a member may have extended its life without this node knowing yet. And its expiry
// is unproven if it rests on a jump of the clock, which may be a mistake.
//
// A timer begins in the queue expiring, and moves to the queue lingering or unproven while the
// value waits. Each queue has its own deadline.

const (
	expiryBatch = 256 // timers that are read at a time
	// expiriesPerTick bounds one call of Expire, beyond the number of new timers.
	expiriesPerTick = 20_000
	// worthSpace is the size above which a value takes much more of the disk than its tombstone.
	worthSpace = 1024
)

// maxFired bounds the fired timers that wait for a flush. Their tombstones fill about a quarter of
// the buffer.
func (s *Store) maxFired() int64 { return int64(max(s.opts.WaitingBytes/1024, expiryBatch)) }

// tombstoneOf returns the tombstone of an expired value. The result still has the value's listing
// in the index; Store.repeated gives it the new one.
func tombstoneOf(reg crdt.Register) crdt.Register {
	reg.Deleted = true
	reg.Value = nil
	reg.Omitted = 0
	reg.Meta = ""
	return reg
}

// deadlines are the times up to which the timers of each queue are due.
type deadlines [queues]int64

func (s *Store) deadlines(now crdt.Instant, members Members) deadlines {
	tx := s.node.Begin(now)
	defer tx.End()
	// ExpiryTime is this node's wall time, but no later than the time that more than half of the
	// members' clocks have reached. A node whose clock is ahead thus expires nothing early.
	wall := members.ExpiryTime(tx)
	proven := min(wall, now.Proven())
	return deadlines{expiring: wall, lingering: s.FinalTime(wall, members.HeardAll(tx)), unproven: proven}
}

// Expire turns values that have expired into tombstones. Call it about once a second.
func (s *Store) Expire(now crdt.Instant, members Members) {
	err := s.continueBackfill()
	due := s.deadlines(now, members)
	budget := expiriesPerTick + s.cursors.takeAdded()
	for queue := range byte(queues) {
		more := true
		for fired := 0; more && err == nil && fired < budget; fired += expiryBatch {
			more, err = s.expireBatch(now, queue, due)
		}
	}
	if err != nil {
		s.node.Store.Halt(err)
	}
}

func (s *Store) expireBatch(now crdt.Instant, queue byte, due deadlines) (more bool, err error) {
	timers, err := s.cursors.takeDue(s.node.Store, queue, due[queue])
	if err != nil {
		return false, err
	}
	for i, t := range timers {
		if handled, err := s.fire(now, t, due); !handled || err != nil {
			// takeDue has moved the cursor past the whole batch. The timers are in order, so going
			// back to this one also brings back those after it.
			s.cursors.include(timers[i : i+1])
			return false, err
		}
	}
	return len(timers) == expiryBatch, nil
}

// fire handles one timer, unless too much waits for the disk.
//
// A fired timer waits in memory for a flush. Normally, expiry pauses at maxFired of them, or when
// the buffer is crowded, so that writes go first. On a full disk no flush succeeds, and expiry is
// what frees space. It then goes on up to twice that number, but only for large values.
func (s *Store) fire(now crdt.Instant, t storage.Timer, due deadlines) (handled bool, err error) {
	tx := s.node.Begin(now)
	defer tx.End()
	waiting := s.unsavedFired.Load()
	isBacklog := waiting >= s.maxFired()
	delaysWrites := !s.node.Store.Full() && (isBacklog || s.Crowded())
	if delaysWrites || waiting >= 2*s.maxFired() {
		return false, nil
	}
	// A backlog gets this far only on a full disk. Small values are skipped, because only the large
	// values behind their timers can make room for a flush.
	if isBacklog {
		if head, _, err := s.Head(t.Key); err != nil || head.Size() < worthSpace {
			s.cursors.skip(t)
			return true, err
		}
	}
	s.unsavedFired.Add(1)
	s.timers.fired = append(s.timers.fired, t)
	return true, s.expireValue(tx, t, due)
}

// expireValue stages the tombstone of one value for the next flush, or lets the value wait. It
// judges the present register and not the timer, so it leaves a value alone that was replaced or
// extended since. While the disk is full, the store refuses flushes, so the tombstone is also in a
// batch that only frees space.
func (s *Store) expireValue(tx commit.Tx, t storage.Timer, due deadlines) error {
	key := t.Key
	reg, found, err := s.Head(key)
	if err != nil || !found || !s.isExpiredValue(due[expiring], key, &reg) {
		return err
	}
	k, err := crdt.ParseRegisterKey(key)
	if err != nil {
		return err
	}
	if queue, waits := s.waitsIn(tx.Now, due, key, &reg); waits {
		s.setTimer(tx, queue, reg.ExpiresAt, key)
		// The value only moves on to another queue. Watchers learn of the expiry from the timer of
		// the first queue.
		if t.Queue != expiring {
			return nil
		}
		if storage.IsLarge(key, &reg) {
			return s.spaceOf(key).AnnounceLarge(tx, k, reg)
		}
		s.announce(tx, due[expiring], key, reg)
		return nil
	}
	changed, err := s.spaceOf(key).Expire(tx, k, reg)
	if err != nil {
		return err
	}
	s.node.Store.NoteFreed(reg.Size())
	// repeated changes only the listing in the index, and keeps the version and the writer.
	w := s.repeated(key, tombstoneOf(reg))
	if s.node.Store.Full() && !s.buffer.has(key) { // else a flush may be writing a newer one
		var smaller storage.Batch
		if storage.IsLarge(key, &reg) {
			smaller.DeleteLargeValue(key)
		}
		smaller.PutRegister(key, tombstoneOf(reg))
		err = s.node.Store.CommitSmaller(&smaller)
	}
	s.stage(tx, w)
	if changed {
		s.showToWatchers(w)
	}
	return err
}

// NoteJump takes the wall time at which the last jump of the clock has ended.
func (s *Store) NoteJump(wall int64) { s.jumped.Store(wall) }

// provenFor returns the reading of the clock with which the expiry of a register is compared before
// the register is deleted. That is normally now.Proven. A register that was written after all jumps
// ages by the wall clock, so that short-lived ones do not pile up after a downtime.
//
// now.Proven is the wall time without its recent jumps. Suppose that the clock jumps from 10:00 to
// 12:00, so that now.Proven stays two hours behind. A value from 9:59 that expires at 11:00 waits,
// because the clock may be set back. A value from 12:01 with a life of one minute is deleted at
// 12:02: its version is beyond now.Proven by more than clocks may differ, so it was written by the
// clock after the jump. But if the clock first jumps again, to 15:00, that value is older than
// s.jumped, and waits, too.
func (s *Store) provenFor(now crdt.Instant, reg *crdt.Register) int64 {
	written := reg.Version.WallMS()
	if written >= s.jumped.Load() && written > now.Proven()+crdt.MaxSkew.Milliseconds() {
		return now.Wall
	}
	return now.Proven()
}

// usualLingering is how long, in ms, a value lingers at most while all members are in contact.
const usualLingering = 5000

// announce tells watchers that a small value has expired, although it does not become a tombstone
// yet. A watch that resumes finds changes by their listing in the index, and only the tombstone
// gets a new listing. So if the value still waits after usualLingering, announce gives the value a
// new listing, too.
func (s *Store) announce(tx commit.Tx, wall int64, key string, reg crdt.Register) {
	w := &write{key: key, reg: reg}
	if late := reg.ExpiresAt + usualLingering; wall < late {
		s.setTimer(tx, expiring, late, key)
	} else {
		w = s.repeated(key, reg)
	}
	w.changed = true
	s.buffer.stage(w, s.node.Run)
}

// waitsIn returns the queue of an expired value that cannot become a tombstone yet.
//
// The value is unproven if it has expired only by a clock that has jumped; see provenFor.
// Otherwise, it lingers if its space says that members may extend it, and this node has not heard
// from all of them up to its expiry. Suppose that k expires at 10:01:00, and B extends it at
// 10:00:50, after it was cut off at 10:00:40. A's due[lingering] stays at or before 10:00:40, so A
// still has the value when the extension arrives.
func (s *Store) waitsIn(now crdt.Instant, due deadlines, key string, reg *crdt.Register) (queue byte, waits bool) {
	if reg.ExpiresAt > max(due[unproven], s.provenFor(now, reg)) {
		return unproven, true
	}
	lingers := s.spaceOf(key).Lingers
	return lingering, lingers != nil && lingers(*reg) && reg.ExpiresAt > due[lingering]
}

// FinalTime returns the latest expiry that no member can have extended without this node knowing
// it. heard is the result of Members.HeardAll. The result is at most half of Options.Tombstones
// behind wall, so that a silent member does not delay expiries for ever.
//
// If tombstones are kept for 24 hours, a member that has been silent for one hour holds the result
// back by one hour, and a member that has been silent for three days by 12 hours.
func (s *Store) FinalTime(wall, heard int64) int64 {
	return max(min(wall, heard), wall-s.opts.Tombstones.Milliseconds()/2)
}

func (s *Store) isExpiredValue(wall int64, key string, reg *crdt.Register) bool {
	return !reg.Deleted && s.PastExpiry(wall, key, reg)
}

// PastExpiry reports whether a register is an expired value or its tombstone. For a moment, nodes
// differ in which of the two they have, so consistency checks ignore both.
func (s *Store) PastExpiry(wall int64, key string, reg *crdt.Register) bool {
	return reg.ExpiresAt != 0 && reg.ExpiresAt <= wall && s.spaceOf(key).Expire != nil
}

// expiredTooEarly reports whether one of two registers is the tombstone of the other although its
// value has not expired yet by this node's clock. A node whose clock is ahead must not delete the
// value on others.
func (s *Store) expiredTooEarly(wall int64, key string, a, b *crdt.Register) bool {
	return s.spaceOf(key).Expire != nil && a.Version == b.Version && a.Writer == b.Writer && a.ExpiresAt == b.ExpiresAt &&
		a.ExpiresAt > wall && a.Deleted != b.Deleted
}

package register

import (
	"bytes"
	"slices"
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/storage"
)

// A deleted register leaves a tombstone, so that the deletion reaches every node and wins against
// older writes. Tombstones must go in the end, or the store would grow with its history.
//
// The invariant is that a node deletes a tombstone only when every member has it. Suppose that A
// deletes a key while C is cut off, and that A and B then drop the tombstone. No pull would bring
// the deletion to C, which would go on serving the value. So A and B wait for C's acknowledgement.
// They also wait until the tombstone has the age Options.Tombstones, unless its space has another
// rule. A space with NeededUntil is the one exception to the invariant: its expired registers wait
// for a member only for a time.
//
// A space is ShortLived if its registers end as fast as clients create them, as claims and holds
// do. They need not reach the age Options.Tombstones. Changes wait in s.buffer for the next flush.
//
// A register can leave the disk in three ways:
//
//  1. It is outdated, which means deleted or expired for long enough, no member is awaited, and the
//     Collect function of its space agrees.
//  2. It is a tombstone in a space with an Ending, every member has it, and the owner says that it
//     is due and not needed. That is called ending early.
//  3. Its owner removes it with Drop, which leaves no tombstone.

// Walks over the keys find the registers that can be deleted. A round of collection consists of
// steps, and each step examines one batch of one walk. Claims and holds end as fast as clients
// create them. A walk therefore keeps pace in two ways: it examines at least as many registers as
// were written, and further ones for each that it deletes. That suffices if the garbage is spread
// evenly over the keys. For keys that sort by time, see oldest.go.
const (
	walkBatch    = 250  // registers per step; the state lock is held while its garbage is deleted
	walkPerRound = 1000 // registers that each walk examines in a round, beyond those that were written
	maxWalkSteps = 4000 // per round, so that a large backlog does not delay the other walks
	// muchGarbage is the number of deletions per step above which tombstones end sooner.
	muchGarbage = walkBatch / 4
	// walkPerDrop is the number of registers that each deletion adds to a walk. Under steady
	// traffic, the disk then has one expired claim for every 2 × walkPerDrop live ones.
	walkPerDrop = 4
	// walkPerDropIfLow applies on a nearly full disk, where space is worth more than processor
	// time.
	walkPerDropIfLow = 32
)

// walkCost returns how many registers a register counts for in a walk. A large value counts for
// several, so that a step is bounded in bytes, too.
func walkCost(reg *crdt.Register) int { return 1 + len(reg.Value)/4096 }

// Members is what collection and expiry need to know of the cluster.
type Members interface {
	// ExpiryTime returns the wall time by which values have expired. That is this node's time, but
	// no later than the time that more than half of the members' clocks have reached.
	ExpiryTime(commit.Tx) int64
	// HeardAll returns a wall time up to which this node has all that the members wrote, or 0.
	HeardAll(commit.Tx) int64
	// AllHave reports whether every member has the changes of a run up to a seq, or later writes
	// that have replaced them. For the Origin and Seq of a tombstone, true means that no member
	// still has the older value, so none can bring it back.
	AllHave(tx commit.Tx, run crdt.Origin, seq uint64) bool
}

// walk is the position of a walk over registers. Each short-lived space has its own, so that a
// large space does not delay the others. The state lock guards owed and steps; from has one caller
// at a time.
type walk struct {
	space byte // 0 = all spaces without a walk of their own
	from  string
	owed  int // registers to examine before the walk pauses
	steps int // steps left in the present round
	// seen counts what the present pass of the walk has left on the disk so far, and last what the
	// previous pass has left.
	seen, last census
	hasEnded   bool // at least once

	// oldestOnly marks a second walk of its space, which oldest.go describes. Its next pass begins
	// at restsUntil, in mono ns.
	oldestOnly bool
	restsUntil int64
}

// census counts the tombstones that a walk leaves on the disk.
type census struct {
	tombstones, bytes int64
	keyBytes          int64 // of all registers of crdt.SpaceKV
}

// storedOverhead is about what a register and its entry in the index take on the disk, besides its
// two keys and its content.
const storedOverhead = 64

func storedBytes(key string, reg *crdt.Register) int {
	return storedOverhead + 2*len(key) + reg.Size() + len(reg.Meta)
}

// count adds a register n times.
func (c *census) count(key string, reg *crdt.Register, n int64) {
	if key[0] == crdt.SpaceKV {
		c.keyBytes += n * int64(storedBytes(key, reg))
	}
	if reg.Deleted {
		c.tombstones += n
		c.bytes += n * int64(storedBytes(key, reg))
	}
}

// endCensus publishes the figures of a walk that has ended.
func (s *Store) endCensus(_ commit.Tx, w *walk) {
	// After the first pass, tell the store how many bytes of keys are live. From that, it finds the
	// disk space that earlier processes have freed.
	if w.space == 0 && !w.hasEnded {
		s.node.Store.NoteLive(string(crdt.SpaceKV), w.seen.keyBytes)
	}
	w.hasEnded = true
	s.tombstones.Add(w.seen.tombstones - w.last.tombstones)
	s.tombstoneBytes.Add(w.seen.bytes - w.last.bytes)
	w.last, w.seen = w.seen, census{}
}

// walkOf returns the usual walk that examines a register. It never returns a walk with oldestOnly,
// because Add puts such a walk after the usual one of its space.
func (s *Store) walkOf(key string) *walk {
	for _, w := range s.walks {
		if w.space == key[0] {
			return w
		}
	}
	return s.walks[0]
}

// nextWalk returns a walk of the present round, or nil if the round has ended.
func (s *Store) nextWalk(commit.Tx) *walk {
	for _, w := range s.walks {
		if w.steps > 0 {
			return w
		}
	}
	return nil
}

// Collect takes one step of a round: it deletes tombstones that are old enough and known to every
// member, and lets the spaces examine their registers. more reports that the round has further
// steps; the next call after the last one begins a new round. It has one caller at a time.
func (s *Store) Collect(now crdt.Instant, members Members) (more bool, err error) {
	tx := s.node.Begin(now)
	if s.nextWalk(tx) == nil {
		s.beginRound(tx)
	}
	st := step{walk: s.nextWalk(tx), now: now, expiry: members.ExpiryTime(tx)}
	tx.End()
	read := s.read
	if st.walk.oldestOnly {
		read = s.readOldest
	}
	if err := read(&st); err != nil {
		return false, err
	}

	tx = s.node.Begin(now)
	defer tx.End()
	droppedBefore := s.dropped
	if err := s.finishStep(tx, &st, members); err != nil {
		return false, err
	}
	w := st.walk
	if w.oldestOnly {
		w.endOldestStep(&st, s.dropped-droppedBefore)
	} else {
		s.endStep(tx, &st, s.dropped-droppedBefore)
	}
	// Deletions wait in memory for a flush. They must leave room for writes, also if the disk is
	// full.
	lacksRoom := !st.bypassedFlush && s.Crowded()
	w.steps--
	if w.owed < walkBatch || lacksRoom {
		w.steps = 0
	}
	return s.nextWalk(tx) != nil, nil
}

// endStep calculates how far a walk has to go on, after a step that has deleted some registers.
func (s *Store) endStep(tx commit.Tx, st *step, drops int) {
	w := st.walk
	// The step pays off one batch, and its deletions add to what is owed. With 1,000 owed and 10
	// deletions, 1,000 − 250 + 10 × 4 = 790 remain. Less than a batch is left for the next round.
	w.owed = max(w.owed-walkBatch, 0) + s.walkAfter(drops)
	if st.ended {
		w.owed = 0
		s.endCensus(tx, w)
	}
}

// walkAfter returns the number of registers that some deletions add to their walk.
func (s *Store) walkAfter(drops int) int {
	if s.node.Store.Low() {
		return drops * walkPerDropIfLow
	}
	return drops * walkPerDrop
}

// beginRound starts all walks.
func (s *Store) beginRound(tx commit.Tx) {
	for _, w := range s.walks {
		// On a nearly full disk, no walk rests.
		if tx.Now.Mono < w.restsUntil && !s.node.Store.Low() {
			continue
		}
		w.steps = maxWalkSteps
		w.owed += walkPerRound
	}
	for _, space := range s.order {
		if space.Round != nil {
			space.Round(tx)
		}
	}
}

// step is what one step of a walk has found.
type step struct {
	walk     *walk
	now      crdt.Instant
	expiry   int64
	ended    bool   // the walk begins again
	rangeEnd string // of the range that readOldest has read, or "" if it has read none
	outdated []foundRegister
	young    []foundRegister         // tombstones that Space.Ending may end
	actions  []func(commit.Tx) error // the results of Space.Examine

	bypassedFlush bool // see deleteWithoutFlush
}

type foundRegister struct {
	key string
	reg crdt.Register
}

// read examines the next registers of a walk.
func (s *Store) read(st *step) error {
	w := st.walk
	prefix := ""
	left := walkBatch
	if w.space != 0 {
		prefix = string(w.space)
	}
	for skipped := true; skipped; {
		skipped = false
		err := s.node.Store.Heads(prefix, w.from, func(key string, reg crdt.Register) bool {
			// This space has a walk of its own, so continue with the next space.
			if skipped = s.walkOf(key) != w; skipped {
				w.from = string(key[0] + 1)
				return false
			}
			s.examine(st, key, reg)
			left -= walkCost(&reg)
			return left > 0
		})
		if err != nil {
			return err
		}
	}
	if st.ended = left > 0; st.ended {
		w.from = ""
	}
	return nil
}

// examine moves a walk past a register, and notes that register as a candidate for deletion if it
// is old enough. It runs without the state lock, and deletes nothing: finishStep asks the members
// and the owner first.
//
// wall is the time at which the age is measured. It is Members.ExpiryTime, or this node's own time
// in a ShortLived space.
func (s *Store) examine(st *step, key string, reg crdt.Register) {
	space, wall := s.spaceOf(key), st.expiry
	previous := strings.TrimSuffix(st.walk.from, "\x00")
	st.walk.from = key + "\x00"
	st.walk.seen.count(key, &reg, 1)
	if space.Examine != nil {
		if action := space.Examine(previous, key, reg); action != nil {
			st.actions = append(st.actions, action)
		}
	}
	if space.ShortLived {
		wall = st.now.Wall
	}
	// A deletion cannot be undone, so a recent jump of the clock does not count for the age. If the
	// clock has just jumped from 10:00 to 15:00, provenFor returns 10:00 for a register from before
	// the jump, and one that expires at 11:00 stays.
	wall = min(wall, s.provenFor(st.now, &reg))
	switch {
	// In a space with Expire, an expired value stays until its timer has made a tombstone of it.
	case s.isExpiredValue(st.expiry, key, &reg):
	// The owner of a space with an Ending decides itself when a tombstone is old enough. Only the
	// tombstone of an expired value must first be past its expiry, which it keeps. Any other
	// tombstone has the expiry 0, and always passes this test.
	case space.Ending != nil && reg.Deleted && reg.ExpiresAt < wall:
		reg.Value = bytes.Clone(reg.Value)
		st.young = append(st.young, foundRegister{key, reg})
	case space.Collect != nil && s.outdated(wall, key, &reg):
		reg.Value = bytes.Clone(reg.Value)
		st.outdated = append(st.outdated, foundRegister{key, reg})
	}
}

// finishStep acts on what a step has found.
func (s *Store) finishStep(tx commit.Tx, st *step, members Members) error {
	st.outdated = slices.DeleteFunc(st.outdated, func(f foundRegister) bool {
		k, err := crdt.ParseRegisterKey(f.key)
		return err != nil || s.awaitsMember(tx, &f, members) || !s.spaceOf(f.key).Collect(tx, k, f.reg)
	})
	if err := s.dropOutdated(tx, st); err != nil {
		return err
	}
	if err := s.endEarly(tx, st, members); err != nil {
		return err
	}
	for _, action := range st.actions {
		if err := action(tx); err != nil {
			return err
		}
	}
	return nil
}

// awaitsMember reports whether an outdated register has to stay for a member that lacks it.
func (s *Store) awaitsMember(tx commit.Tx, f *foundRegister, members Members) bool {
	if members.AllHave(tx, f.reg.Origin, f.reg.Seq) {
		return false
	}
	neededUntil := s.spaceOf(f.key).NeededUntil
	switch {
	case neededUntil == nil:
		return true
	// This is the exception to the invariant. After that time, the register is of no use to a
	// member that lacks it. A claim, for example, serves that member only to reverse a duplicate of
	// the call, which is possible for one lifetime after the claim's expiry.
	case neededUntil(f.key, f.reg) < s.provenFor(tx.Now, &f.reg):
		return false
	// On a nearly full disk, the register does not wait: a full disk would refuse every new hold.
	// The price is that the member may never get a register that it could still have used.
	case s.node.Store.Low():
		s.abandoned.Add(1)
		return false
	}
	return true
}

func (s *Store) dropOutdated(tx commit.Tx, st *step) error {
	if space := s.spaces[st.walk.space]; space != nil && space.NeededUntil != nil && s.node.Store.Full() {
		return s.deleteWithoutFlush(tx, st)
	}
	for i := range st.outdated {
		if _, err := s.dropFound(tx, st, &st.outdated[i]); err != nil {
			return err
		}
	}
	return nil
}

// deleteWithoutFlush deletes the outdated registers of a step from a full disk. A flush would also
// have all changes since the disk filled, and under traffic those never fit.
func (s *Store) deleteWithoutFlush(_ commit.Tx, st *step) error {
	var batch storage.Batch
	drops := 0
	for _, f := range st.outdated {
		// These are the two checks of Drop: no write waits for the key, and the disk still has the
		// register that the step has examined.
		if s.buffer.has(f.key) {
			continue
		}
		have, found, err := s.Get(f.key)
		if err != nil {
			return err
		}
		if found && have.Equal(f.reg) {
			batch.DeleteRegister(f.key)
			batch.DeleteIndex(f.reg.Origin, f.reg.Seq)
			drops++
		}
	}
	fits, err := s.node.Store.CommitDeletions(&batch)
	if fits && err == nil {
		s.dropped += drops
		st.bypassedFlush = true
	}
	return err
}

// endEarly deletes the tombstones of a step that their owners no longer need.
func (s *Store) endEarly(tx commit.Tx, st *step, members Members) error {
	crowded := len(st.young) > muchGarbage
	for i := range st.young {
		f := &st.young[i]
		ending := s.spaceOf(f.key).Ending
		if !ending.Due(tx, &f.reg, crowded) || !members.AllHave(tx, f.reg.Origin, f.reg.Seq) {
			continue
		}
		if k, err := crdt.ParseRegisterKey(f.key); err != nil || ending.Needed(tx, k, &f.reg) {
			continue
		}
		dropped, err := s.dropFound(tx, st, f)
		if err != nil {
			return err
		}
		if dropped {
			ending.Ended(tx, f.key, &f.reg)
		}
	}
	return nil
}

// dropFound is Drop for a register that a step has found.
func (s *Store) dropFound(tx commit.Tx, st *step, f *foundRegister) (dropped bool, err error) {
	before := s.dropped
	if err := s.Drop(tx, f.key, f.reg); err != nil || s.dropped == before {
		return false, err
	}
	st.walk.seen.count(f.key, &f.reg, -1)
	// Reads of such a space have to skip each deleted entry until the store has compacted it, so
	// the store learns how much there is to compact.
	if s.EndsEarly(f.key) {
		s.node.Store.NoteFreed(storedBytes(f.key, &f.reg))
	}
	return true, nil
}

// EndsEarly reports whether the space of a register has an Ending.
func (s *Store) EndsEarly(key string) bool { return s.spaceOf(key).Ending != nil }

// mayHaveEnded reports whether a register is a tombstone that some nodes may have ended early.
func (s *Store) mayHaveEnded(key string, reg *crdt.Register) bool {
	return reg.Deleted && s.EndsEarly(key) && s.spaceOf(key).Ending.Begun()
}

// Drop makes the next flush delete a register without a tombstone, unless it was written since the
// caller has seen it. A walk reads without the state lock, so the key may have got a new value, or
// a new listing that not every member has. Equal compares both.
//
// Drop also leaves a key alone while a write or a drop of it waits in the buffer. seen may then not
// be what the disk has, so the flush could not take the former listing in the index from it.
func (s *Store) Drop(_ commit.Tx, key string, seen crdt.Register) error {
	have, found, err := s.Get(key)
	if err != nil || !found || !have.Equal(seen) {
		return err
	}
	s.buffer.mu.Lock()
	defer s.buffer.mu.Unlock()
	if _, busy := s.buffer.get(key); !busy {
		s.buffer.put(&write{key: key, reg: seen, drop: true, former: listingOf(key, &seen)})
		s.dropped++
	}
	return nil
}

// outdated reports whether a register is a tombstone, or a value that expired, and old enough to
// be deleted once every member has it.
func (s *Store) outdated(wall int64, key string, reg *crdt.Register) bool {
	if !s.spaceOf(key).ShortLived {
		wall -= s.opts.Tombstones.Milliseconds()
	}
	if reg.ExpiresAt != 0 {
		return reg.ExpiresAt < wall
	}
	return reg.Deleted && reg.Version.WallMS() < wall
}

// ComparesSpace reports whether consistency checks read the registers of a space. Short-lived
// registers end all the time, and not at the same instant on all nodes. A node with many model
// calls has millions of them.
func (s *Store) ComparesSpace(id byte) bool { return s.spaces[id] == nil || !s.spaces[id].ShortLived }

// Comparable reports whether all nodes that have received a register also have it, in the same
// state.
func (s *Store) Comparable(wall int64, key string, reg *crdt.Register) bool {
	return s.ComparesSpace(key[0]) && !s.outdated(wall, key, reg) && !s.PastExpiry(wall, key, reg) && !s.mayHaveEnded(key, reg)
}

// MayBeCollected reports whether this node may have collected a register that a peer still has, or
// is about to.
func (s *Store) MayBeCollected(tx commit.Tx, key string, reg *crdt.Register) bool {
	if s.PastExpiry(tx.Now.Wall, key, reg) || s.outdated(tx.Now.Wall, key, reg) || s.mayHaveEnded(key, reg) {
		return true
	}
	k, err := crdt.ParseRegisterKey(key)
	return err == nil && s.Forgets(key) && s.spaceOf(key).Forgotten(tx, k, *reg)
}

// Forgets reports whether the owner of a register removes it without a tombstone.
func (s *Store) Forgets(key string) bool { return s.spaceOf(key).Forgotten != nil }

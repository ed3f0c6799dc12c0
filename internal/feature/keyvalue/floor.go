package keyvalue

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
)

// The epoch of a counter is the version of the tombstone before it, but nodes end a tombstone one after the other. So a counter never
// begins without a register that names its epoch:
//
//   - A node that has the tombstone sends it again.
//   - A node that has no register writes a tombstone at the floor, which is later than all tombstones that it has ended.
//
// Two nodes can then begin one counter in two epochs. The later one is a floor, which no write has as its version. So the other node
// knows that nobody has deleted the counter, and moves what it has counted to the floor. See unmoved.go for the time until then.

// floorMark is the logical part of the version of every floor. The versions that nodes derive from a floor follow it closely.
const floorMark = 0xf000

// perMicrosecond is the part of the logical count that each microsecond of a millisecond gets. All of them are below floorMark.
const perMicrosecond = 60

func isFloor(version crdt.HLC) bool { return uint16(version) == floorMark }

// sameCounter reports whether the counts of two epochs of a key end up in one counter.
func sameCounter(a, b crdt.HLC) bool { return a == b || isFloor(max(a, b)) }

// floorAbove returns the first floor after a version.
func floorAbove(version crdt.HLC) crdt.HLC {
	if uint16(version) < floorMark {
		return crdt.NewHLC(version.WallMS(), floorMark)
	}
	return crdt.NewHLC(version.WallMS()+1, floorMark)
}

// versionAfter returns the version of a write that replaces another one. It has the microsecond of the write, because a client may send
// two writes to different nodes within one millisecond.
func (s *Store) versionAfter(now crdt.Instant, replaces crdt.HLC) crdt.HLC {
	clock := crdt.NewHLC(now.Wall, now.Micros*perMicrosecond) - 1
	version := s.regs.VersionAfter(now, max(replaces, clock, s.tombstones.Floor()))
	if isFloor(version) {
		return s.regs.VersionAfter(now, version)
	}
	return version
}

// nextEpoch returns the epoch in which a counter begins under a key that is absent.
func (t *Txn) nextEpoch(it *item) crdt.HLC {
	if t.clustered && it.reg.Version == 0 {
		return t.store.tombstones.Floor()
	}
	return EpochOf(&it.reg, t.Now.Wall)
}

// anchor writes the register that names the epoch of a new counter, if the key has none.
func (t *Txn) anchor(it *item) {
	if epoch := t.nextEpoch(it); it.reg.Version == 0 && epoch != 0 {
		it.reg = crdt.Register{Deleted: true, Meta: counterTombstone, Version: epoch}
		it.written = true
	}
}

// share returns what this node has added to a counter, and whether it has a row of it.
func (s *Store) share(tx commit.Tx, k crdt.RegisterKey, epoch crdt.HLC) (sum Decimal, counted bool, err error) {
	return s.sumOfRuns(tx, k, epoch, func(run crdt.Origin) bool { return run == s.node.Run || s.peers.NodeOf(tx, run) == s.node.ID })
}

// sumOfRuns is share for the runs that the caller selects.
func (s *Store) sumOfRuns(
	tx commit.Tx, k crdt.RegisterKey, epoch crdt.HLC, selected func(crdt.Origin) bool,
) (sum Decimal, counted bool, err error) {
	sum.Whole, counted, err = s.buckets.Counters.Share(tx.Now, counterKey(k.Tenant, k.Name, epoch), selected)
	if err == nil && counted && s.counters.mayHaveFraction(k.Name) {
		sum.Fraction, _, err = s.buckets.Counters.Share(tx.Now, fractionKey(k.Tenant, k.Name, epoch), selected)
	}
	return sum, counted, err
}

// moveToFloor keeps the counts of this node when the register of a key moves their counter to a floor.
func (s *Store) moveToFloor(tx commit.Tx, name string, have, next *crdt.Register) error {
	from, to := EpochOf(have, tx.Now.Wall), OldestEpoch(next)
	if !isFloor(to) || from >= to {
		return nil
	}
	k, err := crdt.ParseRegisterKey(name)
	if err != nil || !s.counters.mayHave(k.Name) {
		return err
	}
	sum, counted, err := s.share(tx, k, from)
	if err != nil || !counted {
		return err
	}
	if moved, err := s.hasMoved(tx, k, from); moved || err != nil {
		return err
	}
	stated, _, err := s.regs.Get(initialKey(k.Tenant, k.Name))
	if err != nil {
		return err
	}
	if mine, ok := initialOf(&stated); ok && stated.Writer == s.node.ID && mine.epoch == from {
		mine.epoch = to // the first number moves with the sum
		if err := s.stateInitial(tx, k.Tenant, k.Name, mine); err != nil {
			return err
		}
	}
	if at := CounterExpiry(have, tx.Now.Wall); at != 0 {
		s.reviewExpiry(name, expiry{at: at, version: to + 1})
	}
	s.peers.SyncBeforePush(tx)
	return s.add(tx, k.Tenant, k.Name, to, sum)
}

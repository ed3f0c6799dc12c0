package replica

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/storage"
)

// stableTime is the time up to which this node has all rows of a run: now, and as stored.
type stableTime struct{ now, saved int64 }

// collectable decides which rows are collected: of live runs by their stable times, and all rows of
// the runs that are due.
type collectable struct {
	idle   int64 // ms
	stable map[crdt.Origin]stableTime
	due    map[crdt.Origin]bool
}

func (c *collectable) row(o crdt.Origin, row *crdt.Row) bool {
	if c.due[o] {
		return true
	}
	st, live := c.stable[o]
	return live && outdated(st.now, row, c.idle)
}

// aheadOfDisk reports whether a row is collectable only by a stable time that is not stored yet.
func (c *collectable) aheadOfDisk(o crdt.Origin, row *crdt.Row) bool {
	return !c.due[o] && !outdated(c.stable[o].saved, row, c.idle)
}

func (c *collectable) any(slots []storage.Slot) bool {
	for i := range slots {
		if c.row(slots[i].Origin, &slots[i].Row) {
			return true
		}
	}
	return false
}

// outdated is the one rule by which an idle row may be collected, and after which its run must begin a
// new generation.
func outdated(stable int64, row *crdt.Row, idle int64) bool { return stable >= row.TS+idle }

func (t *cellTable) outdated(stable int64, row *crdt.Row) bool {
	return outdated(stable, row, t.opts.Idle.Milliseconds())
}

func (rep *replication) collectable(now Instant) collectable {
	rep.merge.Lock()
	defer rep.merge.Unlock()
	stable := make(map[crdt.Origin]stableTime, len(rep.runs.all))
	due := make(map[crdt.Origin]bool)
	members := rep.otherMembers()
	for o, run := range rep.runs.all {
		switch {
		case o == rep.run:
			stable[o] = stableTime{rep.own.stable, rep.savedStable[o]}
		case run.Sealed():
			if rep.runDue(now, run, members) {
				due[o] = true
				rep.runs.collect(run)
			}
		default:
			stable[o] = stableTime{rep.recv.Vector(o).Stable, rep.savedStable[o]}
		}
	}
	return collectable{rep.opts.Idle.Milliseconds(), stable, due}
}

// runDue reports whether the rows of a sealed run may be deleted. They leave no tombstones,
// so no row may arrive later that this node does not know. That is certain when
//   - a member has collected the run already, or
//   - the run has been known to be sealed for the life of a message, and every member has
//     acknowledged since then exactly as much of it as this node has.
//
// This node's steady clock measures the life of a message. The wall clock only keeps the
// rows for as long as idle ones, and ends the wait for members after ForgetAfter.
func (rep *replication) runDue(now Instant, run *knownRun, members []crdt.NodeID) bool {
	o := run.Origin
	if run.sealedSeen == 0 {
		run.sealedSeen = now.Mono
	}
	// Before a former member ended, it may have sent rows of the run to a member that has not
	// acknowledged them yet.
	quiet := max(run.sealedSeen, rep.former.changedAt) + rep.opts.MessageLife.Nanoseconds()
	switch {
	case run.stage >= runCollectedByPeer, now.Wall >= run.SealedAt+rep.opts.ForgetAfter.Milliseconds():
		return true
	case now.Mono < quiet, now.Wall < run.SealedAt+rep.opts.Idle.Milliseconds():
		return false
	}
	// The members need not have Final, which is what the node that sealed the run had: that
	// may have been in memory only, or on a disk that was lost.
	//
	// A run of which this node has nothing is not an empty one: a member that has some of it
	// in memory only acknowledges as much as a member that has nothing.
	have := rep.recv.Vector(o).Seq
	return have != 0 && rep.durableVV[o] == have && run.incomplete == 0 && rep.acks.Agree(o, have, members, quiet)
}

// purgeRuns ends collected runs whose rows are deleted: the index and the vector go. The
// description stays for a while, so that late rows are rejected. Registers that refer to
// the run are republished first.
func (gc *garbageCollector) purgeRuns(now Instant, runs map[crdt.Origin]bool) error {
	for _, o := range sortedKeys(runs) {
		keys, err := gc.indexedRegisters(o)
		switch {
		case err != nil:
			return err
		case len(keys) > 0:
			gc.republish(now, o, keys)
		default:
			if err := gc.purgeRun(o); err != nil {
				return err
			}
		}
	}
	return nil
}

// purgeRun ends a run to which nothing in the store refers, unless a register of it has
// arrived from a peer since.
func (gc *garbageCollector) purgeRun(o crdt.Origin) error {
	gc.merge.Lock()
	defer gc.merge.Unlock()
	if gc.members.runs.stage(o) == runPurged || gc.regs.anyOf(o) {
		return nil
	}
	if keys, err := gc.indexedRegisters(o); err != nil || len(keys) > 0 {
		return err
	}
	gc.members.runs.purge(o)
	return nil
}

// registerBatch is how many registers are republished at a time.
const registerBatch = 1000

// indexedRegisters lists the registers in the index of a run. A row that is still there
// counts, with an empty key.
func (s *registerStore) indexedRegisters(o crdt.Origin) (keys []string, err error) {
	err = s.store.Index(o, 0, func(_ uint64, kind crdt.Kind, key string) bool {
		if kind != crdt.KindRegister {
			key = ""
		}
		keys = append(keys, key)
		return len(keys) < registerBatch
	})
	return keys, err
}

// republish moves registers of a collected run to the run of this process, if this node is
// the successor: the value and the version stay, the place in the index is new. A member
// that was away would never receive a register that was deleted with its run.
func (gc *garbageCollector) republish(now Instant, o crdt.Origin, keys []string) {
	gc.merge.Lock()
	defer gc.merge.Unlock()
	if !gc.members.isSuccessor(gc.members.runs.of(o).Node) {
		return
	}
	for _, key := range keys {
		if key == "" {
			continue
		}
		reg, found, err := gc.register(key)
		if err != nil || !found || reg.Origin != o {
			continue
		}
		reg.Origin, reg.Seq = gc.run, 0
		reg.Gen++
		gc.stage(now, key, reg, true, false)
	}
}

// takeCollectedRuns adds to a flush what has happened to collected runs since the last one.
func (rep *replication) takeCollectedRuns(f *Flush, now Instant) {
	f.collected, f.purged = rep.runs.collected, rep.runs.purged
	rep.runs.collected, rep.runs.purged = nil, nil
	for _, o := range f.collected {
		f.Batch.PutCollected(o)
	}
	for _, o := range f.purged {
		f.Batch.DeleteIndexRange(o)
		f.Batch.DeleteVector(o)
		rep.forgetVector(o)
		delete(f.vectors, o)
	}
	for _, o := range rep.runs.forget(now.Wall - 2*rep.opts.ForgetAfter.Milliseconds()) {
		f.Batch.DeleteRun(o)
		f.Batch.DeleteCollected(o)
	}
}

package bucket

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// This file translates between a cell and its record in the store. A node needs that to continue
// after a restart, and to load a cell that it has evicted. readRecord fills a cell. A flush writes
// one with writeCheckpoint, writeStrict, writeRunState and writeAnnexes.
//
// A record has these parts:
//
//   - The total of all consumption and refunds.
//   - The slots. Each has the row of one run.
//   - The checkpoint of a bucket. For an eventual limit, which each node enforces from the rows
//     that it knows, that is the level and its time. For a strict limit, it is this node's rights.
//   - The run state, which serves only the process that has written it; see runstate.go.
//
// Suppose that A stores a level of 40 for an eventual limit of 100 that refills 1 token a second,
// and loads the record 10 s later. The bucket continues at 50. Without the checkpoint, it would
// begin full.
//
// The invariant is that loading a record counts nothing twice. A stored level includes no row of a
// peer that the record lacks; see writeCheckpoint. Stored rights serve only the node that wrote
// them, and no time refills them twice; see readStrict.
//
// The word mark has two meanings here. In a checkpoint, a mark is a pair of a node ID and a number.
// Under the ID of a peer, the number is the refill that the full bucket had forfeited when that
// peer's last page of changes arrived. What the bucket has forfeited since then can pay for
// consumption that the peer reports late. IDs that no node has serve as the names of further
// fields. In loadMark, it is the reserve mark; see reserve.go.
//
// A policy is CountsOnly if its bucket has no level, as for budgets and strict limits. A cell is
// present if its bucket has been set up, and a checkpoint is Present if it has a level or rights.

// readRecord fills a cell from its record in the store.
func (bn *binder) readRecord(c *cell, rec *storage.Cell, now crdt.Instant) {
	c.setTotal(rec.Total)
	for _, s := range rec.Slots {
		if s.Origin == bn.node.Run {
			c.own, c.ownDisk = s.Row, s.Row.Seq
			continue
		}
		m := c.needMore()
		if m.slots == nil {
			m.slots = make([]slot, 0, len(rec.Slots))
		}
		m.slots = append(m.slots, slot{origin: s.Origin, row: s.Row, disk: s.Row.Seq, annex: s.Annex})
	}
	if rec.Annexes > 0 {
		c.needExtra().annexes = rec.Annexes
	}
	if c.kind != crdt.KindBucket || !rec.Check.Present {
		return
	}
	bn.bindPolicy(c, now)
	bn.readCheckpoint(c, &rec.Check, now)
	bn.fillAfterWaiver(c, now)
}

// readCheckpoint gives a cell with a policy its level or its rights.
func (bn *binder) readCheckpoint(c *cell, k *storage.Checkpoint, now crdt.Instant) {
	if k.Reset != 0 {
		c.needExtra().reset = k.Reset
	}
	if bn.readRunState(c, k, now) || bn.readStrict(c, k, now) {
		return
	}
	// Restore adds the refill since the checkpoint. If the limit has become strict meanwhile,
	// bindRights gives this node at most its part of that level as rights.
	c.bucket = ratelimit.Restore(now.Mono, now.Wall, c.limit(), bn.view.Load(), checkpointOf(k))
	c.present = true
	bn.bindRights(c, now)
}

// checkpointOf and writeCheckpoint translate between the bucket's checkpoint and the stored one.
// The stored one has a list of marks, each a pair of a node ID and a number. The mark for all
// peers that have no mark of their own is stored under node 0, and further values under the IDs
// below, which no node has. Earlier versions skip the marks of nodes that they do not know.
const (
	usedMark  = ^crdt.NodeID(0) // Checkpoint.Used: the consumption that has not been refilled
	cutMark   = usedMark - 1    // Checkpoint.Cut: the debt beyond the largest one, which was cut off
	cutMSMark = usedMark - 2    // Checkpoint.CutMS: the time of that cut
)

// Each entry of a sliding window is a mark with its amount. The upper half of the mark's node is
// windowMark, and the lower half is the entry's age: in ms, or with ageInSeconds in seconds.
const (
	windowMark   = 0xffff_fffe
	ageInSeconds = 1 << 31
)

// markOf encodes an entry of a sliding window, and takenOf decodes it.
func markOf(taken ratelimit.Taken) storage.Mark {
	age := uint64(taken.AgeMS)
	if age >= ageInSeconds {
		age = ageInSeconds | min(age/1000, ageInSeconds-1)
	}
	return storage.Mark{Node: crdt.NodeID(windowMark<<32 | age), Mark: uint64(taken.Amount)}
}

func takenOf(m storage.Mark) ratelimit.Taken {
	age := int64(m.Node & (ageInSeconds - 1))
	if m.Node&ageInSeconds != 0 {
		age *= 1000
	}
	return ratelimit.Taken{AgeMS: age, Amount: int64(m.Mark)}
}

func checkpointOf(k *storage.Checkpoint) ratelimit.Checkpoint {
	ck := ratelimit.Checkpoint{Level: k.Level, WallMS: k.WallMS, Forfeited: k.Forfeited, ResetVersion: uint64(k.Reset)}
	for _, m := range k.Marks {
		switch m.Node {
		case 0:
			ck.Base = m.Mark
			continue
		case usedMark:
			ck.Used, ck.Known = m.Mark, true
			continue
		case cutMark:
			ck.Cut = m.Mark
			continue
		case cutMSMark:
			ck.CutMS = int64(m.Mark)
			continue
		}
		if m.Node>>32 == windowMark {
			ck.Window = append(ck.Window, takenOf(m))
			continue
		}
		ck.Marks = append(ck.Marks, ratelimit.Mark{Peer: uint64(m.Node), Mark: m.Mark})
	}
	return ck
}

// writeCheckpoint stores the level of an eventual limit in k. It leaves out the effect of the
// peers' rows that wait for a full flush; see deferred.go.
//
// Suppose that such a row has lowered the level from 70 to 40. The record lacks the row, so it gets
// the level 70. After a crash, the row arrives again, and the level is 40 again. From a stored
// level of 40, it would fall to 10.
func (bn *binder) writeCheckpoint(c *cell, now crdt.Instant, k *storage.Checkpoint) {
	var marks [16]ratelimit.Mark
	ck := c.bucket.Checkpoint(now.Mono, now.Wall, c.limit(), bn.view.Load(), marks[:0])
	if w := c.waiting(); w != nil {
		ck.Undo(w.taken, c.limit())
	}
	if c.rows() == 0 && ck.Level >= c.limit().Capacity {
		return // an unused full bucket equals an unknown one
	}
	k.Present, k.Level, k.WallMS, k.Forfeited, k.Reset = true, ck.Level, ck.WallMS, ck.Forfeited, c.extra().reset
	for _, m := range ck.Marks {
		k.Marks = append(k.Marks, storage.Mark{Node: crdt.NodeID(m.Peer), Mark: m.Mark})
	}
	if ck.Base != 0 {
		k.Marks = append(k.Marks, storage.Mark{Mark: ck.Base})
	}
	k.Marks = append(k.Marks, storage.Mark{Node: usedMark, Mark: ck.Used})
	if ck.Cut > 0 {
		k.Marks = append(k.Marks, storage.Mark{Node: cutMark, Mark: ck.Cut}, storage.Mark{Node: cutMSMark, Mark: uint64(ck.CutMS)})
	}
	if c.slides() {
		writeWindow(c, k)
	}
}

func writeWindow(c *cell, k *storage.Checkpoint) {
	var space [ratelimit.MaxWindowEntries]ratelimit.Taken
	for _, taken := range c.bucket.AppendWindow(space[:0]) {
		k.Marks = append(k.Marks, markOf(taken))
	}
}

// writeStrict adds this node's rights to the record of a bucket. The rights to a budget or to a
// limit of concurrency stay in the record while the limit is not strict, or does not exist,
// because other nodes still have what this node has given them.
func (bn *binder) writeStrict(c *cell, now crdt.Instant, k *storage.Checkpoint) {
	s := c.strict()
	if s == nil || s.Kind() == escrow.Refilling && !c.policy.Strict {
		return
	}
	k.Present = true
	k.WallMS = now.Wall
	k.Reset = c.extra().reset
	// strictOf applies this node's present part of the limit, because Write stores the level
	// together with the present instant, from which readStrict counts the refill.
	if s.Kind() == escrow.Refilling {
		s = bn.strictOf(c, now)
	}
	s.Write(k, bn.node.ID, now.Mono)
}

// readStrict continues from the rights in a record whose run state has none. It returns false if
// the record is to be read as the level of an eventual limit.
//
// The wall clock may have jumped since the record was written, so it does not count for the refill.
// What counts is the time for which earlier processes have stated that they ran, plus the time
// since this process started. Suppose that a part refills 1 token a second, and the record has 20.
// If the last process ran for 60 s more, and this one started 10 s ago, the node has 90, however
// long it was down.
//
// A record of a refilling limit that was strict and is eventual at present also gives false. Its
// level is then the rights that this node had left.
func (bn *binder) readStrict(c *cell, k *storage.Checkpoint, now crdt.Instant) bool {
	owner, found := escrow.Owner(k)
	if !found || !c.policy.CountsOnly {
		return false
	}
	// A new member starts with a copy of another node's records, and must not use that node's
	// rights. Its account then begins as if there were no record.
	if owner == bn.node.ID {
		s := escrow.Read(c.key(), c.policy, k, bn.shares.Load(), bn.startMono)
		// Estimate what the whole limit has left, as if all nodes had used their parts like this
		// one. The estimate gives no rights.
		if s.Kind() == escrow.Refilling && s.Capacity() > 0 {
			c.setWholeLeft(now.Mono, s.Estimate(s.Left(now.Mono), c.limit().Capacity))
		}
		c.needExtra().strict = s
	}
	bn.bindRights(c, now)
	return true
}

// Each restart of a node leaves the row of an ended run in a cell, and every change of the cell
// would write all those rows again. So they move into annexes; see storage.MaxAnnexes. A cell gets
// its first annex at firstAnnex such rows, which the restarts of a small cluster do not reach, and
// a further one at nextAnnex more.
const (
	firstAnnex = 8
	nextAnnex  = 3
)

// writeAnnexes moves the rows of ended runs out of the record that every change of the cell
// rewrites. The caller then writes the record without the rows that have an annex. Both writes are
// in the same batch, so no crash loses a row. rec.Slots only serves as a buffer here.
func (k *capture) writeAnnexes(c *cell, key string, rec *storage.Cell) {
	slots := c.slots()
	before := c.extra().annexes
	stale := c.extra().annexesStale
	if before == 0 && !stale && (len(slots) < firstAnnex || len(k.stamp.Ended) < firstAnnex) {
		return
	}
	// A row can move if it is in no annex yet, does not wait for a full flush, and its run has
	// ended.
	movable := func(s *slot) bool { return s.annex == 0 && !s.waiting && k.stamp.Ended[s.origin] }
	count := 0
	for i := range slots {
		if movable(&slots[i]) {
			count++
		}
	}
	if !stale && (count < nextAnnex || before == 0 && count < firstAnnex) {
		return
	}
	// Usually, the rows go into one further annex. If the annexes are stale, because one of their
	// rows has changed or was collected or a flush has failed, or if no number is free, all rows go
	// into a new annex 1.
	number, anew := before+1, stale || before == storage.MaxAnnexes
	if anew {
		number = 1
	}
	for i := range slots {
		s := &slots[i]
		if anew {
			s.annex = 0
		}
		if movable(s) {
			s.annex = number
			rec.Slots = append(rec.Slots, storage.Slot{Origin: s.origin, Row: s.row, Annex: number})
		}
	}
	if len(rec.Slots) > 0 {
		k.batch.PutAnnex(c.kind, key, number, rec.Slots)
	} else {
		number = 0
	}
	if anew {
		k.deleteAnnexes(c, key, number+1)
	}
	rec.Slots = rec.Slots[:0]
	x := c.needExtra()
	x.annexes, x.annexesStale = number, false
	k.annexed = append(k.annexed, c)
}

// deleteAnnexes deletes all annexes from a number on. After a failed flush, it is unknown how many
// the disk has.
func (k *capture) deleteAnnexes(c *cell, key string, from uint8) {
	for number := from; number <= storage.MaxAnnexes; number++ {
		k.batch.DeleteAnnex(c.kind, key, number)
	}
}

// loadMark reads the stored mark of a bucket with the durability `reserve`. The mark applies only
// to the generation of the own row for which it was written, and Birth identifies that generation.
// A run begins a new generation, which counts from 0, when peers may have deleted its idle row.
func (bn *binder) loadMark(c *cell) error {
	if c.policy.Limit.Durability != ratelimit.Reserve {
		return nil
	}
	hw, found, err := bn.node.Store.HighWater(c.key())
	if err != nil || !found {
		return err
	}
	if c.own.Birth == hw.Birth { // 0: before the first row
		c.needExtra().marks.mark = hw.Mark
	}
	return nil
}

// readLocked reads a cell without keeping it in memory, where it would displace one that is in
// use.
func (bn *binder) readLocked(sh *shard, key string, now crdt.Instant) (*cell, error) {
	found, err := bn.node.Store.Cell(crdt.KindBucket, key, &sh.scratch)
	if err != nil {
		return nil, err
	}
	c := new(cell)
	c.begin(crdt.KindBucket, key, now)
	if found {
		bn.readRecord(c, &sh.scratch, now)
	}
	bn.bindLocked(c, now)
	bn.applyReset(c, now)
	return c, nil
}

package replication

import (
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/storage"
)

// A cell has one row for each run that has used it, so old rows must be deleted, or collected. The
// cell's total keeps their amounts. But a node merges a row by adding the difference from the row
// that it has, so it cannot merge a newer state of a row that it has deleted.
//
// The invariant is that a node deletes a row only when every member has it, and no newer state of
// it can arrive. For a live run, the run's stable time proves that; see ownrun.go. For a sealed
// run, whose process has ended, the members prove it by acknowledging the same seq; see runDue.
//
// Suppose that A has consumed 50 tokens in a run that has ended. B has the row as of seq 6, with
// 30 tokens, and C has it as of seq 9, with 50. If B deleted its row now, it could only ignore C's
// row and stay at 30, or add it and count 80. So B waits until it has seq 9 itself, and A and C
// have acknowledged exactly 9.
//
// The rule is relaxed for a run that ended more than Options.ForgetAfter ago, 30 days by default. A
// member may never return, so a majority of the voters, which are the members that confirm writes,
// then stops waiting. A member that lacks rows is then too old to catch up by pulling; see
// receipts.go.
//
// A sealed run can also have registers, which must outlive its rows. A running process writes them
// again under its own run before the sealed run is purged; see republish.
//
// A run thus passes through these stages, in order:
//
//   - Live: its process may write. Its stable time is the time, by its own clock, up to which a
//     node has all its changes.
//   - Sealed: its process has ended. The run is due once its rows may be deleted.
//   - Collected by a peer: another member has found it due, which makes it due here, too. A node
//     that finds that out itself skips this stage.
//   - Collected: this node deletes its rows, and refuses late ones.
//   - Purged: nothing in the store refers to it. Only its description stays for a while.

// sweep is the position of the walk over all cells, which begins again at their end.
type sweep struct {
	kind int // index of crdt.RowKinds
	from string
	due  map[crdt.Origin]bool // runs that have been due since the walk began
}

// CollectStats counts what one call of CollectCells did.
type CollectStats struct {
	Looked   int
	Dropped  int  // rows
	Finished bool // the walk has reached its end
}

// CollectCells examines up to budget cells and deletes the rows that no node needs: idle rows of
// live runs, whose owner will begin a new generation, and the rows of collected runs. Rows
// need no tombstones: the version vector covers late copies. The next flush deletes them on
// disk.
func (s *State) CollectCells(now crdt.Instant, budget int) (CollectStats, error) {
	c := cellPass{s: s, now: now, collectable: s.collectable(now), dropped: make(map[crdt.Origin]uint64)}
	defer c.noteDropped()
	for c.stats.Looked < budget && !c.stats.Finished {
		if err := c.step(budget - c.stats.Looked); err != nil {
			return c.stats, err
		}
	}
	return c.stats, nil
}

// cellPass is one call of CollectCells.
type cellPass struct {
	s   *State
	now crdt.Instant
	collectable
	stats   CollectStats
	dropped map[crdt.Origin]uint64 // see knownRun.dropped
}

func (c *cellPass) noteDropped() {
	defer c.s.node.Begin(c.now).End()
	for o, seq := range c.dropped {
		if run := c.s.runs.all[o]; run != nil {
			run.dropped = max(run.dropped, seq)
		}
	}
}

// step examines up to budget cells of one kind.
func (c *cellPass) step(budget int) error {
	at := &c.s.sweep
	kind := crdt.RowKinds[at.kind]
	var keys []string
	var hasRows []bool
	err := c.s.node.Store.Cells(kind, "", at.from, func(key string, stored *storage.Cell) bool {
		keys = append(keys, key)
		hasRows = append(hasRows, len(stored.Slots) > 0)
		return len(keys) < budget
	})
	if err != nil {
		return err
	}
	for i, key := range keys {
		c.stats.Looked++
		if err := c.collect(kind, key, hasRows[i]); err != nil {
			return err
		}
	}
	last := ""
	if len(keys) == budget {
		last = keys[len(keys)-1]
	}
	if c.stats.Finished = at.advance(last, c.due); !c.stats.Finished {
		return nil
	}
	c.s.buckets.Collector.EndWalk()
	done := at.due
	*at = sweep{}
	return c.s.purgeRuns(c.now, done)
}

// advance moves the walk behind the last key, or to the next kind if last is "". It reports
// whether the walk has ended. The runs that were due all the time have no rows left then.
func (s *sweep) advance(last string, due map[crdt.Origin]bool) (ended bool) {
	if s.due == nil {
		s.due = due
	}
	for o := range s.due {
		if !due[o] {
			delete(s.due, o)
		}
	}
	if last != "" {
		s.from = last + "\x00"
		return false
	}
	s.from = ""
	s.kind++
	return s.kind == len(crdt.RowKinds)
}

// collect deletes the due rows of one cell. If some are due only by a stable time that is not
// stored yet, it first has the next flush store that time.
//
// Otherwise, the stored stable time could show a deleted row as young after a restart. A
// consistency check would then take the row for lost, and count it twice.
func (c *cellPass) collect(kind crdt.Kind, key string, hasStoredRows bool) error {
	// Forget deletes the cell itself if it has no rows and is not needed any more, such as the
	// bucket of a period that ended long ago.
	if err := c.s.buckets.Collector.Forget(c.now, kind, key); err != nil {
		return err
	}
	if !hasStoredRows && !c.s.buckets.Collector.IsResident(kind, key) {
		return nil // nearly all cells of an old store, which need not be read again
	}
	ahead, err := c.dropRows(kind, key)
	if err == nil && ahead {
		tx := c.s.node.Begin(c.now)
		c.s.saveStable(c.stable)
		tx.End()
		_, err = c.dropRows(kind, key)
	}
	return err
}

// dropRows deletes the due rows of one cell. It keeps the rows that are not yet due by the saved
// stable time, and ahead reports whether there are such rows.
func (c *cellPass) dropRows(kind crdt.Kind, key string) (ahead bool, err error) {
	c.idle = c.s.buckets.Cells.RowLife(kind, key)
	// The first function decides whether the cell is worth loading, and the second whether a row
	// goes.
	err = c.s.buckets.Collector.DropRows(c.now, kind, key, c.row, func(o crdt.Origin, row *crdt.Row) bool {
		if !c.row(o, row) {
			return false
		}
		if c.aheadOfDisk(o, row) {
			ahead = true
			return false
		}
		c.stats.Dropped++
		// c.dropped only serves a statistic: the merge counts the rows that may continue a
		// collected one. Short-lived rows, which have a shorter idle time, stay out of it.
		if c.idle == c.s.opts.Idle {
			c.dropped[o] = max(c.dropped[o], row.Seq)
		}
		return true
	})
	return ahead, err
}

// stableTime is the time up to which this node has all rows of a run. now is the value in memory,
// and saved is the value that is on the disk or enters the next flush.
type stableTime struct{ now, saved int64 }

// collectable decides which rows may be deleted. A row of a live run may be deleted when it is
// idle by the stable time of that run. All rows of a sealed run may be deleted when runDue says
// so.
//
// Idle means that the stable time is at least idle past the row's last change. The writer keeps its
// stable time below that for every row that some member lacks, so every member has an idle row. The
// writer also applies the same test before it changes a row, and then begins a new generation,
// which counts from 0. If a row with 50 tokens is idle and its run admits 5 more, each node adds 5,
// whether or not it has deleted the 50.
type collectable struct {
	idle   time.Duration // of the present key
	stable map[crdt.Origin]stableTime
	due    map[crdt.Origin]bool
}

func (c *collectable) row(o crdt.Origin, row *crdt.Row) bool {
	if c.due[o] {
		return true
	}
	st, live := c.stable[o]
	return live && bucket.Outdated(st.now, row, c.idle)
}

// aheadOfDisk reports whether a row is collectable only by a stable time that is not stored yet.
func (c *collectable) aheadOfDisk(o crdt.Origin, row *crdt.Row) bool {
	return !c.due[o] && !bucket.Outdated(c.stable[o].saved, row, c.idle)
}

func (s *State) collectable(now crdt.Instant) collectable {
	tx := s.node.Begin(now)
	defer tx.End()
	stable := make(map[crdt.Origin]stableTime, len(s.runs.all))
	due := make(map[crdt.Origin]bool)
	members := s.otherMembers()
	for o, run := range s.runs.all {
		switch {
		case o == s.node.Run:
			stable[o] = stableTime{s.own.stable, s.savedStable[o]}
		case run.Sealed():
			if s.runDue(tx, run, members) {
				due[o] = true
				s.runs.collect(run)
			}
		default:
			stable[o] = stableTime{s.recv.Vector(o).Stable, s.savedStable[o]}
		}
	}
	return collectable{s.opts.Idle, stable, due}
}

// runDue reports whether the rows of a sealed run may be deleted. They leave no tombstones,
// so no row may arrive later that this node does not know. That is certain when
//   - a member has collected the run already, or
//   - the run has been known to be sealed for the life of a message, and every member has
//     acknowledged since then exactly as much of it as this node has.
//
// The second case also waits until Options.Idle after the run's end, so that the rows stay for as
// long as idle ones. The life of a message is measured by the monotonic clock, so a wrong wall
// clock cannot shorten it.
//
// A run is overdue ForgetAfter after its end. It is then also due in two cases that give up this
// certainty:
//   - The last acknowledgement of each member names exactly what this node has stored. This does
//     not wait for the life of a message, or processes that live for less than that would never
//     collect the run.
//   - The life of a message has passed, and this node reaches a majority of the voters. Only one
//     side of a partition can have that majority.
func (s *State) runDue(tx commit.Tx, run *knownRun, members []crdt.NodeID) bool {
	o := run.Origin
	if run.sealedSeen == 0 {
		run.sealedSeen = tx.Now.Mono
	}
	// From the instant quiet on, no unknown row of the run is on its way. Before a former member
	// ended, it may have sent rows of the run to a member that has not acknowledged them yet, so
	// the wait begins again when this node learns of a former member.
	quiet := max(run.sealedSeen, s.former.changedAt) + s.opts.MessageLife.Nanoseconds()
	// age is the time since the run ended, in ms. Proven is the wall time without its recent jumps.
	// SealedAt may come from a wrong clock, so the age is at least the time for which this process
	// has known of the end.
	age := max(tx.Now.Proven()-run.SealedAt, time.Duration(tx.Now.Mono-run.sealedSeen).Milliseconds())
	overdue := age >= s.opts.ForgetAfter.Milliseconds()
	switch {
	// Agree reports whether each member's last acknowledgement names exactly the given seq, and
	// arrived no earlier than its last argument, so 0 accepts any age. The seq is at least 1, so
	// that members do not agree on having nothing; see below.
	case run.stage >= runCollectedByPeer, overdue && s.acks.Agree(o, max(s.durableVV[o], 1), members, 0):
		return true
	case tx.Now.Mono < quiet, age < s.opts.Idle.Milliseconds():
		return false
	case overdue && s.Census(tx).mayStopWaiting():
		return true
	}
	// The members need not have run.Final, the seq that the node which sealed the run had. That may
	// have been in memory only, or on a disk that was lost.
	//
	// An agreement on 0 proves nothing: a member that has rows of the run only in memory
	// acknowledges 0, like a member that has none.
	//
	// The members must have exactly this node's seq. With a smaller one, a member lacks rows that
	// this node would delete. With a greater one, it has rows that can still arrive here. An
	// acknowledgement covers only what is on the disk, and this node applies that test to itself,
	// too (durableVV). It must also have no rows beyond its vector (incomplete): if a broken
	// transfer has left a row with seq 12 at a vector of 9, the agreement on 9 says nothing about
	// that row.
	have := s.recv.Vector(o).Seq
	return have != 0 && s.durableVV[o] == have && run.incomplete == 0 && s.acks.Agree(o, have, members, quiet)
}

// purgeRuns deletes the index and the vector of collected runs whose rows are deleted. The
// description of such a run stays for a while, so that this node rejects late rows. If registers
// still refer to a run, purgeRuns republishes them instead, and a later walk purges the run.
func (s *State) purgeRuns(now crdt.Instant, runs map[crdt.Origin]bool) error {
	for _, o := range sortedKeys(runs) {
		keys, err := s.indexedRegisters(o)
		switch {
		case err != nil:
			return err
		case len(keys) > 0:
			s.republish(now, o, keys)
		default:
			if err := s.purgeRun(o); err != nil {
				return err
			}
		}
	}
	return nil
}

// purgeRun ends a run to which nothing in the store refers, unless a register of it has
// arrived from a peer since.
func (s *State) purgeRun(o crdt.Origin) error {
	defer s.node.Read().End()
	if s.runs.stage(o) == runPurged || s.stagedOf(o) {
		return nil
	}
	if keys, err := s.indexedRegisters(o); err != nil || len(keys) > 0 {
		return err
	}
	s.runs.purge(o)
	return nil
}

// stagedOf reports whether a register that refers to a run is on its way to disk.
func (s *State) stagedOf(o crdt.Origin) (found bool) {
	s.regs.Unsaved(func(_ string, reg *crdt.Register) { found = found || reg.Origin == o })
	return found
}

// registerBatch is how many registers are republished at a time.
const registerBatch = 1000

// indexedRegisters lists the keys of the registers in the index of a run. For each row that is
// still in the index, the list has an empty key, so that the caller does not purge the run.
func (s *State) indexedRegisters(o crdt.Origin) (keys []string, err error) {
	err = s.node.Store.Index(o, 0, func(_ uint64, kind crdt.Kind, key string) bool {
		if kind != crdt.KindRegister {
			key = ""
		}
		keys = append(keys, key)
		return len(keys) < registerBatch
	})
	return keys, err
}

// republish moves registers of a collected run to the run of this process, if that is the duty of
// this node; see isSuccessor. Each register keeps its value and its version, and gets a new seq.
// Pulls find changes by their run, so a member that was away would otherwise never receive the
// register.
func (s *State) republish(now crdt.Instant, o crdt.Origin, keys []string) {
	tx := s.node.Begin(now)
	defer tx.End()
	if !s.isSuccessor(s.runs.of(o).Node) {
		return
	}
	for _, key := range keys {
		if key != "" {
			s.regs.Republish(tx, key, o)
		}
	}
}

// takeCollectedRuns adds to a flush what has happened to collected runs since the last one.
func (s *State) takeCollectedRuns(tx commit.Tx, f *Flush) {
	s.noteDeletionTime(tx)
	f.collected, f.purged = s.runs.collected, s.runs.purged
	s.runs.collected, s.runs.purged = nil, nil
	for _, o := range f.collected {
		f.Batch.PutCollected(o)
	}
	for _, o := range f.purged {
		if run := s.runs.all[o]; run != nil {
			// The receipt keeps how much of the run this store had, after its vector is gone.
			s.closeReceipt(tx, run.Run)
		}
		f.Batch.DeleteIndexRange(o)
		f.Batch.DeleteVector(o)
		s.forgetVector(o)
		delete(f.vectors, o)
	}
	// Delete the descriptions of purged runs that ended twice ForgetAfter ago, unless a live member
	// has yet to collect them. From then on, the receipt refuses late rows; see forgotRun.
	needed := func(o crdt.Origin) bool { return s.peerMayHave(tx, o) }
	for _, o := range s.runs.forget(s.forgetBefore(tx.Now), needed) {
		f.Batch.DeleteRun(o)
		f.Batch.DeleteCollected(o)
	}
}

package replication

import (
	"errors"
	"slices"
	"sync/atomic"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/register"
	"github.com/openclaw/clawd/storage"
)

// A flush writes the changes of this node to the disk, and gives them the seqs under which the
// peers receive them. Peers send only what lies beyond a node's version vector, so a vector that
// covers a lost row would hide that loss for good.
//
// The invariant is that a vector reaches the disk in the same batch as the rows that it covers, or
// later. To save writes, the rows of peers may be deferred: they wait in memory until a full
// flush, and only a full flush writes the vectors of other runs.
//
// Suppose that B has stored A's changes up to seq 10, and has merged 11 to 20 as deferred rows. B
// flushes its own changes, and crashes. It starts again with 10 for A, and pulls 11 to 20 once
// more. If that flush had written the vector 20, B would never ask for these rows.
//
// In the other direction, this node may push its rows before its own fsync, so that the peers learn
// of consumption sooner. Suppose that A pushes its seq 21, and crashes with 20 on its disk. A's
// next process begins a new run, so it never gives seq 21 to another change, and it pulls change 21
// from a peer. A flush with an own register is pushed only after the fsync: features rely on a node
// never forgetting a register that its peers have seen. assemble has the other exceptions.
//
// If rows are published while a flush is in progress, for example while its fsync stalls, the seqs
// of this run go beyond those of the flush; see publish.go.

// Flush is everything that changed up to one instant: a batch for the store and pages for the
// peers. The caller commits the batch with sync and then calls EndFlush. It may send the pages
// before the commit if PushEarly is set, else only after it.
type Flush struct {
	Gen       uint64
	Began     crdt.Instant
	Batch     *storage.Batch
	Pages     []*antientropy.Page
	PushEarly bool
	// Full reports that the flush contains the deferred rows of other runs, and the version
	// vectors that cover them.
	Full      bool
	Cells     bucket.Changes
	Registers register.Changes

	rowTime           int64  // of its rows
	base, upto        uint64 // the last seq of the flush before, and of this one
	noPeers           bool   // there was no peer to push to
	vectors           map[crdt.Origin]antientropy.Vector
	runs              []crdt.Run
	collected, purged []crdt.Origin // runs that reached these stages
	finishesImport    bool
	syncFirst         bool // see State.SyncBeforePush
	published         bool // its rows left before its fsync, since that took too long
}

// LastSeq returns the last seq of this run that the flush covers.
func (f *Flush) LastSeq() uint64 { return f.upto }

// flushState is the state that one flush passes on to the next.
type flushState struct {
	flushing      *Flush
	receipts      map[crdt.Origin]*storage.Receipt // that have changed since the last completed flush
	spareBatch    *storage.Batch                   // the memory of the last completed flush
	deferring     bool                             // rows of other runs may wait for a full flush
	syncFirst     bool                             // see SyncBeforePush
	lastFullFlush int64                            // mono ns
	pushLost      atomic.Bool
	repeated      int64 // mono ns; see NoteLostPush
}

// spareRowBytes is what a row counts for in Options.SpareBytes.
const spareRowBytes = 256

// Flushing reports whether a flush has begun that has not ended.
func (s *State) Flushing() bool {
	defer s.node.Read().End()
	return s.flushing != nil
}

// Importing reports whether the data came from a donor, and no peer knows of this node yet.
func (s *State) Importing(commit.Tx) bool { return s.importOpen && !s.contacted }

// SyncBeforePush keeps the rows of the next flush on this node until its fsync. Call it when the
// register of a peer makes this node change one of its own rows. After a crash, that register
// arrives again and causes the change again, so the peers must not have the first change.
func (s *State) SyncBeforePush(commit.Tx) { s.syncFirst = true }

// BeginFlush takes what has changed up to now. It never waits for the disk.
func (s *State) BeginFlush(now crdt.Instant) *Flush {
	s.synced.Freeze(s.node.Store)
	f := &Flush{Began: now, PushEarly: true, Full: s.takeDeferred(now)}
	s.node.Exclusively(now, func(tx commit.Tx) { s.takeChanges(tx, f) })
	s.buckets.Flusher.Capture(f.Cells)
	s.assemble(f, now)
	return f
}

// BeginLastFlush is BeginFlush for a clean stop, after which nothing is admitted. All consumption
// is in its rows, so the same batch deletes the reserve marks: they would charge the next start
// for consumption that never was.
//
// The error reports that some marks may stay; the flush is complete without them.
func (s *State) BeginLastFlush(now crdt.Instant) (*Flush, error) {
	s.node.RequestFull()
	f := s.BeginFlush(now)
	return f, s.buckets.Flusher.DeleteMarks(f.Cells, f.Batch)
}

// takeDeferred adds the deferred cells to the flush if a full one is due. Rows that are merged
// from then on are not deferred, so that the flush has all rows that its vectors cover.
//
// takeChanges turns deferring on again, under the lock under which it takes the vectors. A row that
// is deferred after that is not covered by those vectors.
func (s *State) takeDeferred(now crdt.Instant) (full bool) {
	tx := s.node.Begin(now)
	full = s.opts.MergeInterval <= 0 || s.node.FullRequested() || now.Mono-s.lastFullFlush >= s.opts.MergeInterval.Nanoseconds()
	if full {
		s.deferring, s.lastFullFlush = false, now.Mono
	}
	tx.End()
	if full {
		s.buckets.Flusher.TakeDeferred()
	}
	return full
}

// takeChanges gives a flush the cells, registers and vectors of one instant.
func (s *State) takeChanges(tx commit.Tx, f *Flush) {
	s.call(tx, func(h *Hooks) func(commit.Tx) { return h.BeforeFlush })
	if f.Batch, s.spareBatch = s.spareBatch, nil; f.Batch == nil {
		f.Batch = storage.NewBatch()
	}
	f.Batch.Reset()
	s.deferring = s.opts.MergeInterval > 0
	stamp := s.stamp(tx)
	stamp.Ended = s.runs.endedRuns()
	f.Gen = s.node.NextFlush()
	f.rowTime = stamp.Time
	f.noPeers = stamp.NoPeers
	f.base = s.own.seq
	f.syncFirst, s.syncFirst = s.syncFirst, false

	// Registers come before the rows: a peer learns a policy before the buckets under it.
	f.Registers, f.upto = s.regs.BeginFlush(tx, f.base)
	// A merge that does not defer its row requests a full flush. If that has happened since
	// takeDeferred, Flusher.BeginFlush takes the deferred cells itself, and reports the flush as
	// full. It numbers the rows after the registers: if base is 10, two own registers get 11 and
	// 12, and the rows begin at 13.
	f.Cells, f.upto, f.Full = s.buckets.Flusher.BeginFlush(tx, stamp, f.upto, f.Full)

	s.own.seq, s.own.flushBegan = f.upto, tx.Now.Mono
	s.setVector(s.node.Run, antientropy.Vector{Seq: f.upto, Stable: s.own.stable})
	// This keeps the invariant: the result has the vectors of other runs only if f.Full is set.
	f.vectors = s.takeVectors(s.node.Run, f.Full)
	// A vector stays lower on disk while this node may lack a register that it covers; see
	// doubt.go.
	s.limitVectors(tx, f.vectors)
	s.takeCollectedRuns(tx, f) // first, so that the flush does not describe a run that it forgets
	// These are the changed descriptions of runs. This run is described only once it has a seq.
	f.runs = s.runs.takeDirty(f.upto > 0)
	// An import copies the snapshot of a peer, the donor, into an empty node. While the import is
	// open, a restart discards the store and copies again. FinishImport ends that as soon as a peer
	// knows of this node (contacted), or the flush has something that a new copy could lose.
	if s.importOpen && (s.contacted || f.upto > f.base || f.Registers.Len() > 0) {
		f.Batch.FinishImport()
		f.finishesImport = true
	}
	s.flushing = f
}

// stamp advances the time that this run writes into its rows, and returns it with the other facts
// that the next rows depend on.
func (s *State) stamp(tx commit.Tx) bucket.Stamp {
	s.own.rowTime = max(s.own.rowTime, tx.Now.Wall)
	return bucket.Stamp{Time: s.own.rowTime, Stable: s.own.stable, AckedByAll: s.own.ackedByAll, NoPeers: len(s.peers) == 0}
}

// assemble makes the batch and the pages of a flush.
func (s *State) assemble(f *Flush, now crdt.Instant) {
	s.regs.Write(f.Registers, f.Batch)
	var rows []crdt.Entry
	if !f.noPeers {
		rows = make([]crdt.Entry, 0, f.Registers.OwnLen()+f.Cells.OwnRows())
	}
	afterSync := false
	for key, reg := range f.Registers.Own() { // They have the first seqs, so little is left to sort.
		if !f.noPeers {
			rows = append(rows, crdt.Entry{Kind: crdt.KindRegister, Key: key, Register: *reg})
		}
		afterSync = true // a register leaves the node only after its fsync
	}
	// Some rows must not leave before their fsync either. For example, a row under a reserve mark
	// would count twice after a crash: once on the peers, and once when the next start charges the
	// mark.
	rows, rowsAfterSync := f.Cells.Write(f.Batch, rows)
	afterSync = afterSync || rowsAfterSync
	s.writeReceipts(f)
	slices.SortFunc(rows, bySeq)
	for _, o := range sortedKeys(f.vectors) {
		v := f.vectors[o]
		f.Batch.PutVector(o, storage.Vector{Seq: v.Seq, Stable: v.Stable})
	}
	for _, run := range f.runs {
		f.Batch.PutRun(run)
	}
	if afterSync || f.syncFirst {
		f.PushEarly = false
	}
	if s.node.Store.Err() != nil {
		f.PushEarly = false // there will be no commit, and the rows may be wrong
	}

	tx := s.node.Begin(now)
	defer tx.End()
	if !f.noPeers { // else a node that joins later pulls
		f.Pages = s.ownPages(tx, rows, f.upto)
	}
	if len(f.Pages) > 1 {
		// Only the last page moves a receiver's vector. If a crash undid the flush before that page
		// had left, receivers of the first pages would keep rows that no vector covers.
		f.PushEarly = false
	}
	if f.PushEarly {
		s.own.pushed = f.upto
	}
}

// FreeDeleted frees the disk space of the large values that a flush deletes, ahead of that flush.
// Call it before EndFlush, if the changes of peers have made the flush too large for a full disk.
//
// A crash before the flush would undo the deletion, and leave the register without its value
// (head). So a value goes only if a running or crashed member has acknowledged its write, and this
// node can fetch it again.
func (s *State) FreeDeleted(f *Flush) error {
	return s.regs.FreeDeleted(f.Registers, func(head *crdt.Register) bool {
		tx := s.node.Read()
		defer tx.End()
		has := func(n crdt.NodeID) bool { return s.Acknowledged(tx, n, head.Origin, head.Seq) }
		return slices.ContainsFunc(s.Serving(tx), has)
	})
}

// EndFlush ends f after its batch was committed with sync. If the commit failed, everything in it
// becomes part of the next flush.
func (s *State) EndFlush(f *Flush, now crdt.Instant, err error) {
	s.synced.Thaw(f.Gen)
	if err != nil {
		// A full disk has certainly stored nothing. After any other error, the outcome is
		// uncertain.
		s.revert(f, !errors.Is(err, storage.ErrFull))
		return
	}
	reuse := max(int(f.upto-f.base)*spareRowBytes, f.Batch.Bytes()) <= s.opts.SpareBytes
	s.noteStored(f, now) // first, so that a pull finds each published row in memory or as stored
	s.buckets.Flusher.EndFlush(f.Cells, reuse)
	clear(s.receipts)
	s.regs.EndFlush(f.Gen)

	tx := s.node.Begin(now)
	s.importOpen = s.importOpen && !f.finishesImport
	// No later row carries an earlier time, so the stable time may advance up to flushStart.
	s.own.flushStart = f.rowTime
	s.own.pushed = max(s.own.pushed, f.upto)
	// unstored says that peers may have rows that this disk lacks. It stays set if rows were
	// published during the flush, which gave them seqs beyond f.upto.
	s.own.unstored = s.own.unstored && f.upto < s.own.seq
	if reuse {
		s.spareBatch = f.Batch
	}
	// Until all members have acknowledged the rows up to f.upto, written keeps the stable time less
	// than Idle past f.rowTime, so that no node deletes a row that a member lacks.
	s.own.written(f.upto, f.rowTime)
	s.restamp(tx)
	s.flushing = nil
	tx.End()

	for _, h := range s.hooks {
		if h.Durable != nil {
			h.Durable(f)
		}
	}
	s.node.SetDurable(f.Gen)
	s.buckets.Collector.Evict(now)
}

// noteStored records the vectors of a flush as durable, so that this node acknowledges them.
func (s *State) noteStored(f *Flush, now crdt.Instant) {
	defer s.node.Begin(now).End()
	for o, v := range f.vectors {
		if v.Seq > 0 {
			s.durableVV[o] = v.Seq
		}
	}
}

// restamp moves the stable time of the own run as far as the members allow.
func (s *State) restamp(tx commit.Tx) {
	s.own.advance(tx.Now, s.acks.Min(s.node.Run, s.otherMembers()), s.opts.Idle, s.opts.MessageLife)
}

// revert returns everything in a failed flush to the next one. uncertain means that the data may
// be on the disk although the commit failed.
func (s *State) revert(f *Flush, uncertain bool) {
	if f.Full {
		s.node.RequestFull()
	}
	s.regs.RevertFlush(f.Registers)

	tx := s.node.Read()
	s.syncFirst = s.syncFirst || f.syncFirst
	for o := range f.vectors {
		s.dirtyVectors[o] = true
	}
	for _, run := range f.runs {
		s.runs.dirty[run.Origin] = true
	}
	if !f.PushEarly {
		// No peer has received these rows, and the peers may have earlier states of them. Suppose
		// that they have a row with 3 tokens, which this flush has raised to 5. If the stable time
		// advanced, they could delete that row, and would later add all 5 tokens instead of 2.
		//
		// written limits the stable time to rowTime + Idle − 1 until the members have acknowledged
		// f.upto. The row time below makes that limit at most (stable − Idle + 1) + Idle − 1, which
		// is the present stable time.
		f.rowTime = min(f.rowTime, s.own.stable-s.opts.Idle.Milliseconds()+1)
	}
	s.own.written(f.upto, f.rowTime)
	s.runs.collected = append(s.runs.collected, f.collected...)
	s.runs.purged = append(s.runs.purged, f.purged...)
	s.flushing = nil
	// After a crash, the disk could have rows of this flush that no peer has received. So while
	// s.own.uncertain is set, no page outside a flush claims that the peers have all changes.
	s.own.uncertain = s.own.uncertain || uncertain && !f.PushEarly
	if f.PushEarly && len(f.Pages) > 0 {
		// The rows have left this node, but are not on its disk. A peer that has missed the push
		// must get them from memory when it pulls.
		s.own.unstored = true
	}
	tx.End()

	// The next flush takes the cells again. Unless their rows were pushed, it also sends them
	// again, under new seqs.
	s.buckets.Flusher.RevertFlush(f.Cells, f.PushEarly)
}

package replica

import (
	"errors"
	"slices"
	"sync/atomic"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/antientropy"
	"github.com/openclaw/clawd/node/keyvalue"
	"github.com/openclaw/clawd/storage"
)

// Flush is everything that changed up to one instant: a batch for the store and pages for
// the peers. The caller commits the batch with sync and then calls EndFlush. It may send the
// pages before the commit if PushEarly is set, else only after it.
type Flush struct {
	Gen       uint64
	Batch     *storage.Batch
	Pages     []*antientropy.Page
	PushEarly bool
	// Full: it contains the deferred rows of other runs and the version vectors that cover
	// them.
	Full bool

	rowTime           int64  // of its rows
	base              uint64 // last seq of the flush before
	noPeers           bool   // there was no peer to push to
	upto              uint64
	captures          []capture // by shard
	regs              []*registerWrite
	vectors           map[crdt.Origin]antientropy.Vector
	runs              []crdt.Run
	collected, purged []crdt.Origin // runs that reached these stages
	changes           []keyvalue.Change
	finishesImport    bool
	published         bool // its rows left before its fsync, since that took too long
	holdUsage         map[string]int64
}

// flushRequests are how calls ask for a flush, and learn which one has their changes.
type flushRequests struct {
	nextFlush atomic.Uint64 // generation of the flush that will take what is dirty now
	durable   atomic.Uint64 // generation of the last completed flush
	requested chan struct{}
	// fullFlushDue asks for a full flush. It is set before what needs one is marked dirty.
	fullFlushDue atomic.Bool
}

// flushState is what flushes leave to each other. The merge lock guards it.
type flushState struct {
	flushing      *Flush
	spare         []capture      // memory of the last completed flush
	batch         *storage.Batch // likewise
	deferring     bool           // rows of other runs may wait for a full flush
	lastFullFlush int64          // mono ns
}

// Spent is what an agent used at this node between two flushes.
type Spent struct {
	Owner  string // tenant 0x00 agent
	Amount int64  // µtok; negative if more was refunded than consumed
}

// Spent calls fn with the usage that f contains.
func (f *Flush) Spent(fn func(Spent)) {
	for i := range f.captures {
		for _, s := range f.captures[i].spent {
			fn(s)
		}
	}
}

// Captured calls fn with each bucket and counter that f writes or deletes. Tests check
// flushes with it.
func (f *Flush) Captured(fn func(kind crdt.Kind, key string)) {
	for i := range f.captures {
		for _, c := range f.captures[i].list {
			fn(c.kind, c.key())
		}
	}
}

// Durable is the generation of the last flush that is on disk.
func (f *flushRequests) Durable() uint64 { return f.durable.Load() }

// WantFlush signals that a call waits for a flush, or that so much is dirty that memory
// would grow.
func (f *flushRequests) WantFlush() <-chan struct{} { return f.requested }

// RequestFlush starts the flush of a generation for which the caller is going to wait; 0 = none.
func (f *flushRequests) RequestFlush(gen uint64) {
	if gen > 0 {
		f.requestFlush()
	}
}

func (f *flushRequests) requestFlush() {
	select {
	case f.requested <- struct{}{}:
	default:
	}
}

// Flushing reports whether a flush has begun that has not ended.
func (r *Replica) Flushing() bool {
	r.merge.Lock()
	defer r.merge.Unlock()
	return r.flushing != nil
}

// BeginFlush takes the dirty set as of now. It never waits for the disk.
func (r *Replica) BeginFlush(now Instant) *Flush {
	r.synced.Freeze(r.store)
	f := r.swapDirty(now, r.takeDeferred(now))
	for i := range r.shards {
		r.captureShard(&r.shards[i], &f.captures[i])
	}
	f.addHoldUsage()
	r.captureRegisters(f, now)
	r.assemble(f, now)
	return f
}

// BeginLastFlush is BeginFlush for a clean stop, after which nothing is admitted. All
// consumption is in its rows, so the same batch deletes the reserve marks: they would charge
// the next start for consumption that never was.
//
// The error reports that some marks may stay; the flush is complete without them.
func (r *Replica) BeginLastFlush(now Instant) (*Flush, error) {
	r.WantFullFlush()
	f := r.BeginFlush(now)
	for i := range f.captures {
		for _, raised := range f.captures[i].marks {
			f.Batch.DeleteHighWater(raised.cell.key())
		}
	}
	err := r.store.HighWaters(func(key string, _ storage.HighWater) bool {
		f.Batch.DeleteHighWater(key)
		return true
	})
	return f, err
}

// swapDirty stops all calls while it exchanges pointers, so that the cells, registers and
// vectors of the flush belong to one instant.
func (r *Replica) swapDirty(now Instant, full bool) *Flush {
	r.flushGate.Lock()
	defer r.flushGate.Unlock()
	r.merge.Lock()
	defer r.merge.Unlock()
	r.sealHolds(now)
	r.returnHeldRights(now)
	holdUsage := r.holds.TakeUsage()
	for i := range r.shards {
		r.shards[i].mu.Lock()
	}
	if r.fullFlushDue.Swap(false) && !full {
		full = true // asked for since the flush began
		for i := range r.shards {
			r.takeDeferredLocked(&r.shards[i])
		}
	}
	r.deferring = !r.neverDefers()
	r.own.rowTime = max(r.own.rowTime, now.Wall)
	f := &Flush{
		Gen: r.nextFlush.Load(), Batch: r.spareBatch(), PushEarly: true, Full: full, captures: r.spareCaptures(len(r.shards)), holdUsage: holdUsage,
		rowTime: r.own.rowTime, noPeers: len(r.peers) == 0, regs: r.regs.take(), base: r.own.seq,
	}
	// Registers come before the rows: a peer learns a policy before the buckets under it.
	f.upto = r.swapCells(f, now, r.regs.number(f.regs, r.run, f.base))
	r.nextFlush.Store(f.Gen + 1)
	for i := range r.shards {
		r.shards[i].mu.Unlock()
	}
	r.own.seq, r.own.flushBegan = f.upto, now.Mono
	r.setVector(r.run, antientropy.Vector{Seq: f.upto, Stable: r.own.stable})
	f.vectors = r.takeVectors(r.run, full)
	f.runs = r.runs.takeDirty(f.upto > 0)
	r.takeCollectedRuns(f, now)
	if r.importOpen && (r.contacted || f.upto > f.base || len(f.regs) > 0) {
		f.Batch.FinishImport()
		f.finishesImport = true
	}
	r.flushing = f
	return f
}

// swapCells gives the dirty cells of all shards to a flush, with the seqs after seq, and
// returns the last one. Called with all shards locked.
func (r *Replica) swapCells(f *Flush, now Instant, seq uint64) uint64 {
	for i := range r.shards {
		sh, k := &r.shards[i], &f.captures[i]
		empty := k.list
		k.generation, k.base, k.now, k.list = generationOf(f.Gen), seq, now, sh.dirty
		k.rowTime, k.stable, k.ackedByAll, k.noPeers = f.rowTime, r.own.stable, r.own.ackedByAll, f.noPeers
		seq += uint64(len(sh.dirty))
		sh.dirty = empty
		sh.capturing, sh.flushing = k, k
	}
	return seq
}

// spareCaptures returns the emptied memory of an earlier flush. A busy node would otherwise
// grow the same buffers ten times a second.
func (s *flushState) spareCaptures(shards int) []capture {
	spare := s.spare
	s.spare = nil
	if spare == nil {
		return make([]capture, shards)
	}
	for i := range spare {
		spare[i].reset()
	}
	return spare
}

// spareBatch does the same for the batch.
func (s *flushState) spareBatch() *storage.Batch {
	b := s.batch
	s.batch = nil
	if b == nil {
		return storage.NewBatch()
	}
	b.Reset()
	return b
}

// maxSpareRows and maxSpareBytes bound the flush whose memory is kept for the next one.
const (
	maxSpareRows  = 1 << 17
	maxSpareBytes = 32 << 20
)

// dirtyHigh is the number of dirty cells in a shard at which a flush begins at once, so that
// a flood of merged rows cannot grow memory without bound.
const dirtyHigh = 1 << 14

// markDirtyLocked has the next flush write c.
func (t *cellTable) markDirtyLocked(sh *shard, c *cell) {
	switch c.dirty {
	case clean:
	case deferred:
		t.fullFlushDue.Store(true)
	default:
		return
	}
	c.dirty, c.order = generationOf(t.nextFlush.Load()), uint32(len(sh.dirty))
	sh.dirty = append(sh.dirty, c)
	if len(sh.dirty) == dirtyHigh {
		t.requestFlush()
	}
}

// assemble joins what the shards captured into the batch and the pages.
func (r *Replica) assemble(f *Flush, now Instant) {
	rows := f.joinCaptures()
	for _, o := range sortedKeys(f.vectors) {
		v := f.vectors[o]
		f.Batch.PutVector(o, storage.Vector{Seq: v.Seq, Stable: v.Stable})
	}
	for _, run := range f.runs {
		f.Batch.PutRun(run)
	}
	if r.store.Err() != nil {
		f.PushEarly = false // there will be no commit, and the rows may be wrong
	}
	r.merge.Lock()
	defer r.merge.Unlock()
	if !f.noPeers { // else a node that joins later pulls
		f.Pages = r.ownPages(now, rows, f.upto)
	}
	if len(f.Pages) > 1 {
		// If a crash undid the flush, receivers of the first pages would keep rows that no
		// vector covers.
		f.PushEarly = false
	}
	if f.PushEarly {
		r.own.pushed = f.upto
	}
}

// joinCaptures moves the captures into the batch, and returns the rows and registers for the
// pages in the order of their seqs.
func (f *Flush) joinCaptures() (rows []crdt.Entry) {
	for i := range f.captures {
		k := &f.captures[i]
		f.Batch.Join(&k.batch)
		rows = append(rows, k.rows...)
		f.changes = append(f.changes, k.changes...)
		if k.afterSync {
			f.PushEarly = false
		}
	}
	for _, w := range f.regs {
		if w.own {
			if !f.noPeers {
				rows = append(rows, crdt.Entry{Kind: crdt.KindRegister, Key: w.key, Register: w.reg})
			}
			f.PushEarly = false // a register leaves the node only after its fsync
		}
	}
	slices.SortFunc(rows, bySeq)
	return rows
}

// EndFlush ends f after its batch was committed with sync. If the commit failed, everything
// in it becomes part of the next flush.
func (r *Replica) EndFlush(f *Flush, now Instant, err error) {
	r.synced.Thaw(f.Gen)
	if err != nil {
		r.revert(f, !errors.Is(err, storage.ErrFull))
		return
	}
	for i := range f.captures {
		r.completeShard(&r.shards[i], &f.captures[i])
	}
	r.regs.complete(f.Gen)
	r.merge.Lock()
	for o, v := range f.vectors {
		if v.Seq > 0 {
			r.durableVV[o] = v.Seq
		}
	}
	r.importOpen = r.importOpen && !f.finishesImport
	r.own.flushStart = f.rowTime
	r.own.pushed = max(r.own.pushed, f.upto)
	r.own.unstored = r.own.unstored && f.upto < r.own.seq
	if f.upto-f.base <= maxSpareRows && f.Batch.Bytes() <= maxSpareBytes {
		r.spare, r.batch = f.captures, f.Batch
	}
	r.own.written(f.upto, f.rowTime)
	r.restamp(now)
	r.flushing = nil
	var version crdt.VersionVector
	if len(f.changes) > 0 {
		version = r.durableVV.Clone()
	}
	r.merge.Unlock()
	r.feed.Append(f.Gen, f.changes, version)
	r.durable.Store(f.Gen)
	r.evict(now)
}

// restamp moves the stable time of the own run as far as the members allow.
func (rep *replication) restamp(now Instant) {
	rep.own.advance(now, rep.acks.Min(rep.run, rep.otherMembers()), rep.opts.Idle, rep.opts.MessageLife)
}

// revert returns everything in a failed flush to the dirty sets. uncertain means that the
// data may be on the disk although the commit failed.
func (r *Replica) revert(f *Flush, uncertain bool) {
	if f.Full {
		r.fullFlushDue.Store(true)
	}
	r.regs.revert(f.regs)
	r.merge.Lock()
	for o := range f.vectors {
		r.dirtyVectors[o] = true
	}
	for _, run := range f.runs {
		r.runs.dirty[run.Origin] = true
	}
	if !f.PushEarly {
		// No peer has received these rows. Peers would collect the earlier versions that they
		// have by a later stable time, so it stands still until the rows have arrived.
		f.rowTime = min(f.rowTime, r.own.stable-r.opts.Idle.Milliseconds()+1)
	}
	r.own.written(f.upto, f.rowTime)
	r.runs.collected = append(r.runs.collected, f.collected...)
	r.runs.purged = append(r.runs.purged, f.purged...)
	r.flushing = nil
	r.own.uncertain = r.own.uncertain || uncertain && !f.PushEarly
	r.merge.Unlock()
	for i := range f.captures {
		r.revertShard(f, &r.shards[i], &f.captures[i])
	}
}

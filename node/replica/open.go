package replica

import (
	"fmt"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/antientropy"
	"github.com/openclaw/clawd/node/hold"
	"github.com/openclaw/clawd/node/keyvalue"
	"github.com/openclaw/clawd/node/policy"
	"github.com/openclaw/clawd/storage"
)

// Open loads the state that earlier runs of this node have stored, and seals these runs. What they
// may have admitted under reserve marks without storing it is charged once to this run.
func Open(o Options, now Instant) (*Replica, error) {
	if err := o.setDefaults(); err != nil {
		return nil, err
	}
	r := newReplica(o, now)
	if err := r.loadRuns(now); err != nil {
		return nil, err
	}
	if err := r.loadRegisters(now); err != nil {
		return nil, err
	}
	if err := r.loadSettings(now); err != nil {
		return nil, err
	}
	var err error
	if r.importOpen, err = storage.ImportUnfinished(r.store); err != nil {
		return nil, err
	}
	if err := r.loadForgottenHolds(); err != nil {
		return nil, err
	}
	r.opened = true
	if err := r.chargeMarks(now); err != nil {
		return nil, err
	}
	if err := r.store.Err(); err != nil {
		return nil, err
	}
	return r, nil
}

func newReplica(o Options, now Instant) *Replica {
	r := &Replica{opts: o, self: o.Node, run: o.Run, store: o.Store, clock: crdt.NewClock(), startMono: now.Mono}
	r.cellTable.init(&r.opts, &r.counters, now)
	r.tenantQuotas.quotas = o.Quotas
	r.holds = hold.NewTable(hold.Config{
		Node: o.Node, Run: o.Run, Times: o.HoldTimes, Max: o.MaxHolds, GroupsOf: r.holdGroups, LimitsPlaces: r.hasPlaces,
	})
	r.registerStore = registerStore{
		opts: &r.opts, self: o.Node, run: o.Run, store: o.Store, clock: r.clock, counters: &r.counters, merge: &r.merge,
		flushes: &r.flushRequests, tenants: r.tenantQuotas, changed: r.registerChanged,
	}
	r.configuration.registerStore, r.configuration.policies = &r.registerStore, &r.cellTable.policies
	r.pools.Store(&map[poolID]versionedPool{})
	r.replication = replication{
		opts: &r.opts, run: o.Run, clock: r.clock, counters: &r.counters, merge: &r.merge, startMono: now.Mono,
		runs: newRunTable(o.Run), vectorState: newVectorState(),
	}
	r.keyValues.registerStore, r.keyValues.cells, r.keyValues.members = &r.registerStore, &r.cellTable, &r.replication
	r.holdBook = holdBook{registerStore: &r.registerStore, buckets: &r.limiter, members: &r.replication}
	r.sessions.Store(o.Seed)
	r.memberTable.init(o.Node, &r.cellTable.view)
	r.claimBook = claimBook{registerStore: &r.registerStore, buckets: &r.limiter, members: &r.replication, flushGate: &r.flushGate}
	r.claimNodes.Store(new([]crdt.NodeID))
	r.idempotentCalls = idempotentCalls{claimBook: &r.claimBook, holdBook: &r.holdBook}
	r.billing.init(&r.claimBook)
	r.rightsKeeper.init(&r.registerStore, &r.limiter, &r.replication)
	r.garbageCollector = garbageCollector{
		registerStore: &r.registerStore, cells: &r.cellTable, members: &r.replication, values: &r.keyValues, holdBook: &r.holdBook,
		claims: &r.billing, resolve: r.resolve, walks: newRegisterWalks(),
	}
	r.feed = keyvalue.NewFeed(watched{r}, o.Tombstones)
	return r
}

// loadRuns loads the runs and vectors on disk. It begins the run of this process, which seals the
// earlier ones of this node.
func (r *Replica) loadRuns(now Instant) error {
	vectors, err := r.store.Vectors()
	if err != nil {
		return err
	}
	known := make(map[crdt.Origin]antientropy.Vector, len(vectors))
	for o, v := range vectors {
		known[o] = antientropy.Vector{Seq: v.Seq, Stable: v.Stable}
		r.durableVV[o] = v.Seq
		r.savedStable[o] = v.Stable
	}
	r.recv = antientropy.NewReceiver(known)
	r.runs.vectors = r.recv
	runs, err := r.store.Runs()
	if err != nil {
		return err
	}
	collected, err := r.store.Collected()
	if err != nil {
		return err
	}
	r.merge.Lock()
	defer r.merge.Unlock()
	for o, run := range runs {
		_, isCollected := collected[o]
		r.runs.load(run, isCollected)
		r.clock.Observe(run.Started, now.Wall)
	}
	run, err := r.beginRun(now)
	if err != nil {
		return err
	}
	r.learnRun(now, run)
	for _, o := range sortedKeys(r.runs.all) {
		run := r.runs.all[o]
		if run.Node != r.self {
			r.peerFromDisk(run.Run, now)
		}
		if err := r.loadIncomplete(run); err != nil {
			return err
		}
	}
	return r.loadDonor(now)
}

// loadDonor makes a peer of the node whose state this one has imported. Collection waits for that
// member, even if it has not been heard since.
func (r *Replica) loadDonor(now Instant) error {
	donor, found, err := r.store.Donor()
	if err == nil && found && donor != r.self && r.peers[donor] == nil {
		r.peerFromDisk(crdt.Run{Node: donor}, now)
	}
	return err
}

// beginRun begins this run with a start later than that of all earlier runs of this node, even if
// the clock went back: peers take the run that started last for the live one. Peers may know an
// earlier run that is missing in this store, since it ended before its first flush did.
func (r *Replica) beginRun(now Instant) (crdt.Run, error) {
	last, _, err := r.store.CurrentRun()
	if err != nil {
		return crdt.Run{}, err
	}
	floor := last.Started
	// If the clock went back, this run must still start later than the node has left.
	own, _, err := r.store.Register(memberKey(r.self).Encode())
	if err != nil {
		return crdt.Run{}, err
	}
	floor = max(floor, own.Version)
	for _, run := range r.runs.all {
		if run.Node == r.self {
			floor = max(floor, run.Started)
		}
	}
	run := crdt.Run{Origin: r.run, Node: r.self, Name: r.opts.Name, Started: r.clock.NowAfter(now.Wall, floor)}
	b := storage.NewBatch()
	b.PutCurrentRun(run)
	return run, r.store.Commit(b, true)
}

// loadIncomplete looks for rows of a run beyond its vector.
func (r *Replica) loadIncomplete(run *knownRun) error {
	return r.store.Index(run.Origin, r.recv.Vector(run.Origin).Seq, func(seq uint64, _ crdt.Kind, _ string) bool {
		run.incomplete = seq
		return true
	})
}

// loadRegisters loads the registers from which memory derives state.
func (r *Replica) loadRegisters(now Instant) error {
	var policies []policy.Change
	err := r.store.Registers(string(crdt.SpacePolicy), "", func(key string, reg crdt.Register) bool {
		k, err := crdt.ParseRegisterKey(key)
		if err != nil {
			r.counters.unreadable.Add(1)
			return true
		}
		policies = append(policies, policy.Change{Key: k, Register: reg})
		return true
	})
	if err != nil {
		return err
	}
	r.changePolicies(now, policies...)
	for _, space := range []byte{
		crdt.SpaceRights, // first: a reset loads buckets
		crdt.SpaceAgent, crdt.SpaceReset, crdt.SpaceMember, crdt.SpacePrice, crdt.SpaceShare, crdt.SpaceLedger, crdt.SpacePool,
		crdt.SpaceHold, crdt.SpaceStop, crdt.SpaceClosing, crdt.SpaceCorrection,
	} {
		err := r.store.Registers(string(space), "", func(key string, reg crdt.Register) bool {
			r.clock.Observe(reg.Version, now.Wall)
			r.registerChanged(now, key, reg)
			return true
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// chargeMarks charges what the last run may have admitted under reserve marks beyond its flushed
// rows. That is at most one reserve step too much, and never too little. The charges and the
// deletion of the marks are one batch, so that a crash cannot charge an agent twice.
func (r *Replica) chargeMarks(now Instant) error {
	last := r.lastRun()
	type lost struct {
		key    string
		amount uint64
	}
	var charges []lost
	var marks []string
	var failed error
	err := r.store.HighWaters(func(key string, hw storage.HighWater) bool {
		marks = append(marks, key)
		var rec storage.Cell
		if _, err := r.store.Cell(crdt.KindBucket, key, &rec); err != nil {
			failed = err
			return false
		}
		var flushed uint64
		if row := rec.Slot(last); row != nil && hw.Birth != 0 {
			flushed = row.Consumed
		}
		if hw.Mark > flushed {
			charges = append(charges, lost{key, hw.Mark - flushed})
		}
		return true
	})
	if err == nil {
		err = failed
	}
	if err != nil || len(marks) == 0 {
		return err
	}
	for _, l := range charges {
		if err := r.chargeLost(now, l.key, l.amount); err != nil {
			return err
		}
	}
	f := r.BeginFlush(now)
	for _, key := range marks {
		f.Batch.DeleteHighWater(key)
	}
	if err := r.store.Commit(f.Batch, true); err != nil {
		r.EndFlush(f, now, err)
		return fmt.Errorf("charge reserve marks: %w", err)
	}
	r.EndFlush(f, now, nil)
	return nil
}

// lastRun returns the run that wrote the marks: the last one of this node before this run. A start
// in between that ended before it charged the marks has written no rows.
func (rep *replication) lastRun() crdt.Origin {
	var last crdt.Run
	for _, run := range rep.runs.all {
		if run.Node == rep.self && run.Origin != rep.run && run.Started >= last.Started {
			last = run.Run
		}
	}
	return last.Origin
}

func (lim *limiter) chargeLost(now Instant, key string, amount uint64) error {
	name := appendCellKey(nil, crdt.KindBucket, key)
	sh, hash := lim.locate(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	c, err := lim.lookupLocked(sh, hash, name, now, true)
	if err != nil {
		return err
	}
	if c.marks().mark != 0 {
		c.needRare().marks.mark = 0
	}
	if !c.policy.Unfolded {
		c.bucket.Charge(now.Mono, c.limit(), lim.view.Load(), int64(min(amount, crdt.MaxCounter)))
	}
	lim.adjustRights(now, c, int64(min(amount, crdt.MaxCounter)))
	lim.bookLocked(sh, c, now, amount)
	lim.counters.recovered.Add(amount)
	return nil
}

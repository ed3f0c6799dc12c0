package replica

import (
	"errors"
	"fmt"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/antientropy"
)

// MergePush merges a page that its sender pushed. A peer pushes only its own runs.
func (r *Replica) MergePush(now Instant, p *antientropy.Page) (antientropy.Ack, error) {
	if p.Run.Node != p.From {
		return antientropy.Ack{}, r.reject(antientropy.ErrForeignOrigin)
	}
	if r.HasCollected(p.Run.Origin) {
		// Rows of a collected run are ignored; the error lets its process stop. The answer to
		// its next pull names the newer run, see answer.newerRun.
		return antientropy.Ack{}, r.reject(antientropy.ErrCollected)
	}
	if err := r.mergePage(now, p, true); err != nil {
		return antientropy.Ack{}, r.reject(err)
	}
	return r.Ack(now), nil
}

// HasCollected reports whether this node has collected a run, and therefore ignores its rows.
func (rep *replication) HasCollected(o crdt.Origin) bool {
	rep.merge.Lock()
	defer rep.merge.Unlock()
	return rep.runs.isCollected(o)
}

// MergePulled merges a page of the answer to this replica's own pull. It may be of any run.
func (r *Replica) MergePulled(now Instant, p *antientropy.Page) error {
	err := r.mergePage(now, p, false)
	var gap *antientropy.GapError
	if err == nil || errors.As(err, &gap) && gap.Relayed {
		return err // every answer has relayed pages, and nothing is missing
	}
	return r.reject(err)
}

// mergePage joins a page, whole or not at all.
func (r *Replica) mergePage(now Instant, p *antientropy.Page, pushed bool) error {
	if p.Cluster != r.opts.Cluster {
		return fmt.Errorf("%w %q", antientropy.ErrForeignCluster, p.Cluster)
	}
	if err := p.Check(); err != nil {
		return err
	}
	r.clock.Observe(p.Clock, now.Wall)
	r.merge.Lock()
	defer r.merge.Unlock()
	if err := r.admitPage(now, p, pushed); err != nil {
		return err
	}
	r.corrections.merging = true
	defer r.resolveDueCorrections(now)
	r.learnRun(now, p.Run)
	if p.Collected || r.runs.isCollected(p.Run.Origin) {
		return r.mergeCollected(now, p)
	}
	if err := r.recv.Admit(p); err != nil {
		return err
	}
	if err := r.roomToMerge(p); err != nil {
		return err
	}
	m := r.mergerOf(now, p)
	for i := range p.Entries {
		if err := m.join(&p.Entries[i]); err != nil {
			return err // the store failed: the vector has not moved, so the page comes again
		}
	}
	m.finish(p)
	return nil
}

// admitPage checks whether this node accepts the page's run from its sender.
func (rep *replication) admitPage(now Instant, p *antientropy.Page, pushed bool) error {
	if rep.former.forgotten[p.From] != 0 || p.Run.Node == p.From && rep.former.refuses(p.Run) {
		return antientropy.ErrForgotten
	}
	if p.Run.Origin == rep.run {
		rep.checkEchoLocked(p)
		return antientropy.ErrOwnOrigin
	}
	if run := rep.runs.all[p.Run.Origin]; run != nil && !run.Sealed() && rep.recv.NeedsNoRelay(p, now.Mono) {
		// A compromised member could forge rows of others, or seal their runs.
		return &antientropy.GapError{Origin: p.Run.Origin, Have: rep.recv.Vector(p.Run.Origin).Seq, From: p.AfterSeq, Relayed: true}
	}
	return rep.admitNewRun(now, p, pushed)
}

// finish moves the vector past a page whose entries were joined.
func (m *merger) finish(p *antientropy.Page) {
	r, o := m.r, p.Run.Origin
	before := r.recv.Vector(o)
	news := r.recv.Done(p)
	r.recv.NoteDirect(p, m.now.Mono)
	r.runs.noteIncomplete(o, p.LastSeq())
	if news {
		r.noteVector(o, before)
	}
	// A sealed run says nothing of what its node consumes now. If it counted as heard, the
	// rows of the newer run could not claim the refill that was forfeited meanwhile.
	direct := p.From == p.Run.Node
	if !r.runs.of(o).Sealed() && (news || p.Complete && direct) {
		m.heard(direct)
	}
	r.counters.pages.Add(1)
}

// mergeCollected takes a page of a run that was collected, here or at the sender. All
// members had its rows, so only its registers count, until they are republished.
func (r *Replica) mergeCollected(now Instant, p *antientropy.Page) error {
	run := r.runs.all[p.Run.Origin]
	before := run.stage >= runCollected
	run.on(peerCollectsRun)
	for i := range p.Entries {
		e := &p.Entries[i]
		if e.Kind != crdt.KindRegister || before && isSegment(e.Key) {
			continue // holds were known when the run was collected, and may be forgotten since
		}
		reg := e.Register
		reg.Origin = run.Origin
		if err := r.joinRegister(now, e.Key, reg); err != nil {
			return err
		}
		run.on(registerComesBack)
	}
	return nil
}

// merger joins the entries of one page.
type merger struct {
	r        *Replica
	now      Instant
	origin   crdt.Origin
	seq      uint64 // known of the run before this page
	index    int    // of the run's node among the view's peers; -1 = an earlier run of this node
	peer     *peer
	repair   bool // a consistency check found these missing: join them although the vector covers them
	deferred bool // rows of buckets may wait for a full flush
}

func (r *Replica) mergerOf(now Instant, p *antientropy.Page) *merger {
	m := &merger{r: r, now: now, origin: p.Run.Origin, seq: r.recv.Vector(p.Run.Origin).Seq, index: -1}
	if p.Run.Node != r.self {
		m.peer = r.peerOf(p.Run.Node, p.Run.Name, now)
		m.index = m.peer.index
		m.deferred = r.deferring && !r.runs.of(m.origin).Sealed()
	}
	return m
}

// heard notes that all consumption of the peer up to now is known, also that of agents
// without a row in the page. A relayed page (direct is false) does not show that the peer can
// be reached, so its share stays released.
func (m *merger) heard(direct bool) {
	if m.peer == nil {
		return
	}
	m.peer.facts.Heard.Store(m.now.Mono)
	m.peer.lastHeard = m.now.Wall
	if direct && m.peer.state != PeerLeft {
		m.peer.facts.Hold()
	}
	m.r.countMembers()
}

func (m *merger) join(e *crdt.Entry) error {
	if e.Kind != crdt.KindRegister {
		return m.joinRow(e)
	}
	m.r.fullFlushDue.Store(true)
	reg := e.Register
	reg.Origin = m.origin
	return m.r.joinRegister(m.now, e.Key, reg)
}

// joinRow joins one row of a counter, and applies the difference to its bucket.
func (m *merger) joinRow(e *crdt.Entry) error {
	r := m.r
	if r.superseded(e) {
		return nil // its agent or counter was deleted
	}
	var space [keySpace]byte
	key := appendCellKey(space[:0], e.Kind, e.Key)
	sh, hash := r.locate(key)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	c, err := r.lookupLocked(sh, hash, key, m.now, true)
	if err != nil {
		return err
	}
	have := c.slotOf(m.origin)
	if have == nil && e.Row.Seq <= m.seq && !m.repair {
		return nil // merged before, and collected since
	}
	r.captureIfDueLocked(sh, c)
	r.noteChangeLocked(sh, c, m.now, false)
	have = c.needSlot(m.origin)
	before := have.row
	joined, delta := have.row.Join(e.Row)
	have.row = joined
	if joined == before {
		return nil
	}
	if delta.Changed {
		m.applyLocked(sh, c, delta)
		if m.index >= 0 && !r.plausible(c, m.origin, &before, &joined, delta) {
			r.counters.implausible.Add(1)
		}
		r.counters.merged.Add(1)
	}
	if m.deferred && c.kind == crdt.KindBucket {
		r.deferLocked(sh, c)
		return nil
	}
	r.fullFlushDue.Store(true)
	r.markDirtyLocked(sh, c)
	return nil
}

// applyLocked adds the difference that a row made to the totals and to the bucket. If the
// row belongs to an inline limit, it counts in all inline buckets of the agent.
func (m *merger) applyLocked(sh *shard, c *cell, d crdt.Delta) {
	if c.kind == crdt.KindBucket && c.bound != m.r.policies.Load().Gen {
		m.r.bindLocked(c, m.now)
	}
	c.setTotal(c.total().Add(d))
	if c.kind != crdt.KindBucket {
		return
	}
	if c.policy.Unfolded {
		m.r.collectDebt(c, m.now)
		return
	}
	diff := signed(d)
	if c.forgives(m.origin) {
		diff = 0
	}
	m.foldLocked(c, diff)
	if c.policy.Inline {
		m.r.eachSiblingLocked(sh, c, m.now, func(other *cell) { m.foldLocked(other, diff) })
	}
}

// foldLocked applies consumption that arrived with a row to the level of a bucket.
func (m *merger) foldLocked(c *cell, diff int64) {
	view, mono := m.r.view.Load(), m.now.Mono
	switch {
	case m.index >= 0:
		c.bucket.Observe(mono, c.limit(), view, m.index, diff)
		if a := c.side(); a != nil {
			a.Observe(mono, view, m.index, diff)
		}
	case diff >= 0: // of an earlier run of this node
		c.bucket.Charge(mono, c.limit(), view, diff)
	default:
		c.bucket.Refund(mono, c.limit(), view, -diff)
	}
}

// signed is consumed − refunded, saturating.
func signed(d crdt.Delta) int64 {
	const most = 1<<63 - 1
	if d.Consumed >= d.Refunded {
		return int64(min(d.Consumed-d.Refunded, most))
	}
	return -int64(min(d.Refunded-d.Consumed, most))
}

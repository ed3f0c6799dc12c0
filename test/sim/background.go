package sim

import (
	"errors"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/replication"
)

func (w *world) opCollect(m *machine, _ *Op, c *chance) { w.collect(m.proc, 1+c.below(8)) }

func (w *world) collect(p *process, budget int) replication.CollectStats {
	stats, err := p.rep.Collect(w.instant(p), budget)
	if w.failed(p, "collect", err) {
		return stats
	}
	w.followBills(p)
	if stats.Dropped > 0 {
		w.coverage.add(covCollected, uint64(stats.Dropped))
		w.logf("%s drops %d rows", w.ledger.runs[p.run].name, stats.Dropped)
	}
	return stats
}

func (w *world) opTick(m *machine, _ *Op, _ *chance) {
	w.tick(m.proc)
}

func (w *world) tick(p *process) {
	w.longIsolation = w.longIsolation || w.now-p.booted > w.plan.messageLife().Milliseconds() && len(p.heard) < len(w.members())-1
	p.rep.Tick(w.instant(p))
	w.followBills(p)
	w.tickHolds(p)
	if !w.settling {
		w.checkReleases(p)
	}
}

// opConsistencyCheck runs the consistency check between two machines, whatever their version vectors are.
func (w *world) opConsistencyCheck(m *machine, op *Op, _ *chance) {
	o := w.machines[op.P]
	if o.proc == nil || o == m || m.faulty || o.faulty {
		return
	}
	w.audit(m.proc, o.proc)
}

// audit compares all keys of p with those of o, in the steps that a node takes.
func (w *world) audit(p, o *process) {
	floor := p.rep.Peers.Stored()
	for _, r := range p.rep.Peers.Ranges() {
		for more := true; more; more = r.After != "" {
			upto, goesOn := w.auditStep(p, o, r, floor)
			if !goesOn {
				return
			}
			r.After = upto
		}
	}
	w.coverage.hit(covAudit)
}

// auditStep compares the first keys of a range, and returns the last of them, or "" at the end of the range.
func (w *world) auditStep(p, o *process, r antientropy.Range, floor crdt.VersionVector) (upto string, goesOn bool) {
	if w.broken != nil || !p.alive() {
		return "", false
	}
	step, err := p.rep.Peers.BeginStep(w.instant(p), r)
	var theirs *antientropy.Differences
	if err == nil {
		theirs, err = w.answerStep(o, step.Append(nil))
	}
	var found replication.Findings
	if err == nil {
		found, err = p.rep.Peers.EndStep(w.instant(p), step, o.rep.Node.ID, theirs, floor)
	}
	if errors.Is(err, replication.ErrBehind) {
		return "", false // A node would ask again later.
	}
	w.must(err)
	if err != nil {
		return "", false
	}
	for _, page := range found.Restored {
		w.checkRestored(p, o, page)
	}
	if len(found.Restored) > 0 {
		w.followBills(p)
	}
	return step.Upto, true
}

// answerStep passes a question and its answer through their encodings.
func (w *world) answerStep(o *process, encoded []byte) (*antientropy.Differences, error) {
	question, err := antientropy.DecodeComparison(encoded)
	if err != nil {
		return nil, err
	}
	answer, err := o.rep.Peers.AnswerStep(w.instant(o), question)
	if err != nil {
		return nil, err
	}
	return antientropy.DecodeDifferences(answer.Append(nil))
}

// checkRestored follows an entry that p has taken from o although its vector covered it. Unless a fault explains that,
// the entry was lost, which is a violation.
func (w *world) checkRestored(p, o *process, page *antientropy.Page) {
	e := &page.Entries[0]
	if !p.know.lossy && !o.know.lossy && !w.forgotLiveNode && !w.superseded(e) && !w.dropped(p, e) {
		w.fail("I3", "an audit of %s with %s: expected nothing that its vector says is there, got %s",
			p.m.name, o.m.name, w.entryNames([]*antientropy.Page{page}))
		return
	}
	w.coverage.hit(covRepaired)
	w.learnPage(p, page, true)
}

// superseded reports whether a later write voids an entry: a newer value of a register, or the deletion of the agent or
// counter. A node that has that write omits the entry from its pages, so their receiver may lack both until the write
// arrives. If the write was lost with its only disk, a consistency check restores the entry.
func (w *world) superseded(e *crdt.Entry) bool {
	regs := &w.ledger.regs
	if e.Kind == crdt.KindRegister {
		k := regs.key(e.Key)
		at := regs.find(k, &e.Register)
		return at > 0 && slices.ContainsFunc(regs.values[k], func(v regValue) bool { return v.later(&regs.values[k][at-1]) })
	}
	k := w.ledger.key(e.Kind, e.Key)
	return k >= 0 && w.deleted(k)
}

// dropped reports whether an entry is a register that the process, or its donor, has collected under an earlier clock.
// The current clock may consider it recent, so it may return until it expires again.
func (w *world) dropped(p *process, e *crdt.Entry) bool {
	cut := p.m.wall(w.now) + p.m.lost - w.plan.Tombstones.Milliseconds()
	r := &e.Register
	if e.Kind == crdt.KindRegister && e.Key[0] == crdt.SpaceKV && w.mayHaveExpired(r.ExpiresAt) {
		return true
	}
	return e.Kind == crdt.KindRegister && (r.Deleted && r.Version.WallMS() < cut || r.ExpiresAt != 0 && r.ExpiresAt < cut)
}

// deleted reports whether any node has deleted the agent or counter of a key.
func (w *world) deleted(k int) bool {
	key := &w.ledger.keys[k]
	if key.kind == crdt.KindUsage {
		return false
	}
	name := kvKey(key.agent)
	if key.kind == crdt.KindBucket {
		name = crdt.RegisterKey{Space: crdt.SpaceAgent, Tenant: tenant, Name: key.agent}
	}
	r, known := w.ledger.regs.keyOf[name.Encode()]
	return known && slices.ContainsFunc(w.ledger.regs.values[r], func(v regValue) bool { return v.version > key.epoch })
}

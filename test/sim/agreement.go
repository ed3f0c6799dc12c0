package sim

import (
	"errors"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/ratelimit"
)

// checkAgreement checks that nodes with equal totals of an agent report equal levels, also where the floor limits debt.
// It settles the first of several holds with far more than it held and the others with nothing, at any node. The nodes
// receive the settlements in different orders, and some restart in between.
//
// Levels must be equal only for rows that all nodes receive at the same instant, while no peer is silent. Forfeited
// refill pays for a later row, and a silent peer has predicted consumption: either lets levels differ until the bucket
// is full.
//
// The ledger does not follow these calls, so this is the last check of a schedule.
func (w *world) checkAgreement() {
	nodes := w.running()
	if w.broken != nil || w.forgotLiveNode || w.twins() || len(nodes) < 2 {
		return
	}
	w.exchangeAll(nodes)
	q := ratelimit.Request{Tenant: tenant, Agent: "levels"}
	fresh := w.bucketOf(nodes[0], &q)
	c := chance(w.plan.Seed + 6)
	if w.broken != nil || !w.overspend(nodes, &c, q, fresh.Decision.Capacity) {
		return
	}
	w.exchangeAll(nodes)
	first := w.bucketOf(nodes[0], &q)
	for _, p := range nodes {
		b := w.bucketOf(p, &q)
		if w.broken != nil || b.Staleness > 0 {
			return
		}
		if b.Total != first.Total || b.Level != first.Level {
			w.fail("I7", "%s and %s have heard the same of an agent: expected equal totals and levels, got %v and %v, %d and %d µtok",
				nodes[0].m.name, p.m.name, first.Total, b.Total, first.Level, b.Level)
			return
		}
	}
	w.coverage.hit(covAgreed)
}

// running returns the processes that are up at the end.
func (w *world) running() (list []*process) {
	for _, m := range w.members() {
		if m.proc.alive() {
			list = append(list, m.proc)
		}
	}
	return list
}

func (w *world) bucketOf(p *process, q *ratelimit.Request) (b bucket.View) {
	v, err := p.rep.Explain(w.instant(p), q)
	w.must(err)
	if err == nil {
		b = *v.Own()
	}
	return b
}

// overspend opens holds for an agent and settles them, the first one beyond the floor. It
// returns false if the policy does not allow as many holds, or clocks are too far apart for
// them.
func (w *world) overspend(nodes []*process, c *chance, q ratelimit.Request, capacity int64) bool {
	const holds = 3
	q.Tokens = capacity / (holds + 1)
	var ids []hold.ID
	for range holds {
		p := nodes[c.below(len(nodes))]
		h := hold.Request{Request: q, TTL: time.Minute}
		out, err := p.rep.Holds.Open(w.instant(p), &h)
		if err == nil && out.Again { // a reserve mark has to be on disk first
			w.flushUntracked(p)
			out, err = p.rep.Holds.Open(w.instant(p), &h)
		}
		if err != nil || !out.Decision.Allowed {
			return false
		}
		ids = append(ids, out.Hold.ID)
	}
	w.exchangeAll(nodes)
	for i, id := range ids {
		p, to := nodes[c.below(len(nodes))], nodes[c.below(len(nodes))]
		s := hold.Settlement{Tenant: q.Tenant, ID: id, Final: true}
		if i == 0 {
			s.Used = 5 * capacity
		}
		if _, _, err := p.rep.Holds.Settle(w.instant(p), &s); err != nil {
			return false // expired by the clock of this node
		}
		if p != to {
			w.flushUntracked(p)
			w.sendAll(to, p)
		} else {
			w.restartUntracked(p)
		}
	}
	return true
}

// exchangeAll flushes all nodes and sends each the rows of the others.
func (w *world) exchangeAll(nodes []*process) {
	for _, p := range nodes {
		w.flushUntracked(p)
	}
	for _, to := range nodes {
		for _, from := range nodes {
			if from != to {
				w.sendAll(to, from)
			}
		}
	}
}

// flushUntracked flushes without updating the ledger.
func (w *world) flushUntracked(p *process) {
	f := p.rep.Peers.BeginFlush(w.instant(p))
	err := p.store.Commit(f.Batch, true)
	p.rep.Peers.EndFlush(f, w.instant(p), err)
	w.must(err)
}

// restartUntracked restarts a process without updating the ledger.
func (w *world) restartUntracked(p *process) {
	w.flushUntracked(p)
	p.m.starts++
	p.booted = w.now
	if err := w.open(p, crdt.Origin(w.id('r', uint64(p.m.id), p.m.starts))); err != nil {
		w.must(err)
		return
	}
	w.gossip(p.m)
}

// sendAll sends a node all rows of another one, as a complete session.
func (w *world) sendAll(to, from *process) {
	err := from.rep.Peers.AnswerPull(w.instant(from), to.rep.Peers.PullRequest(w.instant(to)), func(page *antientropy.Page) error {
		page, err := antientropy.DecodePage(page.Append(nil))
		if err != nil {
			return err
		}
		var gap *antientropy.GapError
		if err = to.rep.Peers.MergePulled(w.instant(to), page); errors.As(err, &gap) && gap.Relayed {
			return nil // the receiver gets the rows from their owner
		}
		return err
	})
	if err == nil {
		_, err = to.rep.Peers.MergePush(w.instant(to), from.rep.Peers.IdlePage(w.instant(from)))
	}
	w.must(err)
}

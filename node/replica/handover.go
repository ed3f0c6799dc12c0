package replica

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/antientropy"
)

// A node that leaves permanently hands over what it wrote, since no node can pull from it later.

// Owes reports whether a member has yet to acknowledge something that this node has written,
// in this run or an earlier one.
func (rep *replication) Owes(to crdt.NodeID) bool {
	rep.merge.Lock()
	defer rep.merge.Unlock()
	return slices.ContainsFunc(rep.offers(), func(o offer) bool { return rep.owesLocked(to, &o) })
}

func (rep *replication) owesLocked(to crdt.NodeID, o *offer) bool {
	run := o.run.Origin
	if o.run.Node != rep.self || o.stage >= runCollectedByPeer {
		return false
	}
	wrote := rep.durableVV[run]
	if run == rep.run {
		wrote = rep.own.pushed
	}
	return rep.acks.Of(to, run) < wrote
}

// HandOver emits the changes of this node's runs that a member has not acknowledged. emit
// must not keep a page's entries.
func (r *Replica) HandOver(now Instant, to crdt.NodeID, emit func(*antientropy.Page) error) error {
	q := antientropy.Pull{Have: make(crdt.VersionVector)}
	r.merge.Lock()
	owed := slices.DeleteFunc(r.offers(), func(o offer) bool { return !r.owesLocked(to, &o) })
	for _, o := range owed {
		q.Have[o.run.Origin] = r.acks.Of(to, o.run.Origin)
	}
	r.merge.Unlock()
	a := answer{r: r, now: now, q: &q, emit: emit}
	if err := a.open(); err != nil {
		return err
	}
	defer a.view.Release()
	for i := range owed {
		if err := a.run(&owed[i], a.vectors[owed[i].run.Origin]); err != nil {
			return err
		}
	}
	return nil
}

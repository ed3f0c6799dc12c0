package antientropy

import (
	"math"

	"github.com/openclaw/clawd/crdt"
)

// Acks has the last acknowledgement of each member. It is in memory only: after a restart, a
// member counts as having nothing until its next acknowledgement, which delays collection and has
// no other effect.
//
// An acknowledgement is the version vector on a member's disk: for each run, the seq up to which
// the member has stored all its changes. Collection deletes the rows that all members have
// acknowledged.
type Acks struct {
	of map[crdt.NodeID]ack
}

type ack struct {
	durable crdt.VersionVector
	at      int64 // mono ns
}

// Record replaces the acknowledgement of a member. Its vector only grows, unless it has lost its
// disk, so the last one is right. The caller must not modify durable any more.
func (a *Acks) Record(node crdt.NodeID, durable crdt.VersionVector, at int64) {
	if a.of == nil {
		a.of = make(map[crdt.NodeID]ack)
	}
	a.of[node] = ack{durable, at}
}

// Of returns the seq of a run that a node has acknowledged.
func (a *Acks) Of(node crdt.NodeID, origin crdt.Origin) uint64 { return a.of[node].durable[origin] }

// Heard reports whether a node has sent an acknowledgement since the start.
func (a *Acks) Heard(node crdt.NodeID) bool { _, ok := a.of[node]; return ok }

// Min returns the seq of a run that all given members have acknowledged; the greatest seq if there
// are no members.
func (a *Acks) Min(origin crdt.Origin, members []crdt.NodeID) uint64 {
	least := ^uint64(0)
	for _, m := range members {
		least = min(least, a.of[m].durable[origin])
	}
	return least
}

// Agree reports whether each of the members has acknowledged exactly seq of a run, at since or
// later.
func (a *Acks) Agree(origin crdt.Origin, seq uint64, members []crdt.NodeID, since int64) bool {
	for _, m := range members {
		t, heard := a.of[m]
		if !heard || t.at < since || t.durable[origin] != seq {
			return false
		}
	}
	return true
}

// Known reports whether this replica has everything that the members named in their last
// acknowledgements. If so, at is the time of the oldest of these acknowledgements. have returns
// the seq up to which this replica has a run. Without members, known is true.
func (a *Acks) Known(have func(crdt.Origin) uint64, members []crdt.NodeID) (at int64, known bool) {
	at = math.MaxInt64
	for _, m := range members {
		t, heard := a.of[m]
		if !heard {
			return 0, false
		}
		for o, seq := range t.durable {
			if seq > have(o) {
				return 0, false
			}
		}
		at = min(at, t.at)
	}
	return at, true
}

// Forget removes a former member.
func (a *Acks) Forget(node crdt.NodeID) { delete(a.of, node) }

package rights

import (
	"math"
	"slices"
	"time"
)

// A node that shuts down cleanly cannot know whether it returns. Suppose that C stops while it
// shares a limit of 600 with A and B. If C stayed in the roster, its 200 tokens would be unusable,
// and no later roster could be agreed without its announcement. So C first leaves the roster,
// while it still runs:
//
//  1. C states that it is leaving.
//  2. The others create a roster without C.
//  3. C adopts that roster, and learns that it is agreed. A and B now have 300 each.
//  4. C hands over its parts of the running budgets (see handover.go), and stops.
//
// C is then outside. The invariant is that a later roster does without a node's announcement only
// if that node has stated an agreed roster without itself, for all periods to which the later
// roster applies; see hasLeft. If C returns, it is like a new member.
//
// C cannot simply resign without waiting, because a roster that is created at the same moment may
// still list it.
//
// To announce a roster is to list it in a declaration. r.own is the declaration of this node.
// Places move to a new roster in a step of their own; see places.go.

// SetReachable sets the members that respond, this node among them. nil stands for all members.
func (r *Rosters) SetReachable(nodes []uint64) {
	// While a roster is not agreed yet, a node may borrow places from reachable peers; see
	// borrow.go. A new list can therefore change the shares of this node.
	if !slices.Equal(nodes, r.reachable) && r.own.pending() != nil {
		r.changes++
	}
	r.reachable = nodes
}

func (r *Rosters) reaches(node uint64) bool {
	return r.reachable == nil || slices.Contains(r.reachable, node)
}

// SetLasting sets the other members that have just answered, and have not begun to stop.
// Until the first call, all members count as lasting.
func (r *Rosters) SetLasting(nodes []uint64) { r.lasting = append([]uint64{}, nodes...) }

// stays reports whether a node is expected to keep running, so that it can take rights over.
func (r *Rosters) stays(s *Declaration) bool {
	lasts := r.lasting == nil || slices.Contains(r.lasting, s.Node)
	return lasts && !s.Stopped && s.Leaving == 0 && !slices.Contains(r.gone, s.Node)
}

// shrinkingTime is how long a cluster has run with fewer nodes before that counts as its size.
const shrinkingTime = int64(time.Hour)

// WouldGather reports whether a handover would gather the rights of the cluster on one node, or on
// none. That is so if no other node stays, or only one of three or more. That node probably stops
// next, and may be the one that does not start again. So a node that may return keeps its rights.
func (r *Rosters) WouldGather(reachable []uint64) bool {
	staying := 0
	for i := range r.peers {
		if s := &r.peers[i]; r.stays(s) && slices.Contains(reachable, s.Node) {
			staying++
		}
	}
	return staying == 0 || (staying == 1 && r.recentSize() > 2)
}

// recentSize returns the greatest number of nodes, without the gone ones, in the rosters under
// which this node has run for the last shrinkingTime.
func (r *Rosters) recentSize() (size int) {
	var age int64
	for _, x := range slices.Backward(r.own.Rosters) {
		members := slices.DeleteFunc(slices.Clone(x.Nodes), func(id uint64) bool { return slices.Contains(r.gone, id) })
		size = max(size, len(members))
		age += x.Age
		if age >= shrinkingTime {
			break
		}
	}
	return size
}

// Leave asks for a roster without this node, and reports whether the others can agree on one.
func (r *Rosters) Leave() bool {
	if r.closed || r.frozen || !r.mayLeave() {
		return false
	}
	r.own.Leaving = r.newest().Version
	r.changed()
	return true
}

// mayLeave reports whether some node stays, and all nodes with a part respond and know handovers.
func (r *Rosters) mayLeave() bool {
	return r.Complete() && r.current() && slices.ContainsFunc(r.peers, func(s Declaration) bool { return r.serves(&s) })
}

// Complete reports whether all nodes with a part respond. They can then agree on a roster, however
// many members have stopped.
func (r *Rosters) Complete() bool {
	absent := func(id uint64) bool { return !r.responds(id) }
	return r.Known() && !slices.ContainsFunc(r.own.inUse(), func(x Roster) bool { return slices.ContainsFunc(x.Nodes, absent) })
}

// responds reports whether a node can announce a roster, or need not. A node need not if it is gone
// or outside.
func (r *Rosters) responds(node uint64) bool {
	s := r.declaration(node)
	return node == r.own.Node || slices.Contains(r.gone, node) || s != nil && (s.outside() != nil || r.reaches(node) && !s.Stopped)
}

// current reports whether no member runs a version of clawd that knows no handovers. Such a version
// publishes the term 0.
func (r *Rosters) current() bool {
	return !slices.ContainsFunc(r.peers, func(s Declaration) bool { return s.Term == 0 && !slices.Contains(r.gone, s.Node) })
}

// serves reports whether a member runs and wants a part.
func (r *Rosters) serves(s *Declaration) bool {
	return s.Leaving == 0 && !s.Stopped && r.reaches(s.Node) && !slices.Contains(r.gone, s.Node)
}

// Leaving reports whether a node that has called Leave should still wait. It needs a roster that
// is later than the newest one that it knew at that call, because a roster that was created before
// might list it again.
func (r *Rosters) Leaving() bool {
	if r.own.Leaving == 0 || r.closed {
		return false
	}
	x := r.newest()
	// Such a roster is agreed, and omits this node. The node only has yet to move its limits of
	// concurrency to that roster, and in doing so to list its open holds for the others.
	if r.own.outside() == x && x.Version > r.own.Leaving {
		return r.own.Places.Roster != x.Version
	}
	// Waiting is useful while the others can agree on a roster, or while one without this node is
	// on its way.
	return r.mayLeave() || !x.Agreed && !x.lists(r.own.Node)
}

// Joining reports whether this node serves but has no part yet, although the others can agree on a
// roster with it.
// Joining ends when the newest roster lists this node and is agreed, and no other node may still
// open holds by an earlier roster.
func (r *Rosters) Joining() bool {
	x := r.newest()
	if x == nil || r.closed || r.own.Leaving != 0 || !r.mayLeave() {
		return false
	}
	return !x.Agreed || !x.lists(r.own.Node) || len(r.unplaced(x)) > 0
}

// outside returns the last roster that a node knows as agreed, if that does not list it.
func (s *Declaration) outside() *Roster {
	if in := s.inUse(); len(in) > 0 && in[0].Agreed && !in[0].lists(s.Node) {
		return &in[0]
	}
	return nil
}

// hasLeft reports whether a node has given up its part in the roster of a version, for all periods
// to which x applies.
//
// If so, x can be agreed without the node's announcement. z is the agreed roster without the node.
// Suppose that C has stated roster 5 as z, with the From Tuesday 00:00, and that x is roster 7:
//
//   - version must precede z. C has given up its part in roster 4. But if C has returned and roster
//     6 lists it, C may use that part, while this node still has its old declaration.
//   - z must precede x. C's statement serves only the rosters that replace z.
//   - z must not begin after x. If x applied from Monday 00:00, it would divide Monday's budget
//     again, of which C may have spent its old part.
func (r *Rosters) hasLeft(node, version uint64, x *Roster) bool {
	s := r.declaration(node)
	if s == nil {
		return false
	}
	z := s.outside()
	return z != nil && version < z.Version && z.Version < x.Version && z.From <= x.From
}

// staying returns the nodes that have not left the roster of a version. The version 0 precedes all
// rosters, and serves for a list of nodes that is not a roster.
func (r *Rosters) staying(nodes []uint64, version uint64, x *Roster) []uint64 {
	left := func(id uint64) bool { return r.hasLeft(id, version, x) }
	if !slices.ContainsFunc(nodes, left) {
		return nodes
	}
	return slices.DeleteFunc(slices.Clone(nodes), left)
}

// deciders returns the members that must announce x if it replaces a roster with a gone node. A
// gone node announces nothing, so it cannot keep two sides of a partition from each agreeing on a
// successor, and using the whole limit. The members must do that instead.
//
// Suppose that the last roster lists A and B, that B is gone, and that C and D are outside. A needs
// neither of them: A has a part, so any competing roster needs A's announcement, too. C has no
// part, and so has no such veto. It needs the announcements of all members. Otherwise, if A were
// gone as well, C and D could each agree on a roster alone.
func (r *Rosters) deciders(x *Roster) []uint64 {
	// This node has no part, like C in the example, if it knows no agreed roster or is outside.
	if !r.Agreed() || r.own.outside() != nil {
		return r.members
	}
	return r.staying(r.members, 0, x)
}

// StoppedDeciders returns the stopped members that delay the next roster, because all nodes with a
// part are gone. Only those nodes could know whether such a member has returned and got a part.
func (r *Rosters) StoppedDeciders() (nodes []uint64) {
	var last Roster
	for s := range r.declarations {
		if in := s.inUse(); len(in) > 0 && in[0].Agreed && in[0].Version >= last.Version {
			last = in[0]
		}
	}
	remains := func(id uint64) bool { return !slices.Contains(r.gone, id) }
	if !last.Agreed || slices.ContainsFunc(last.Nodes, remains) {
		return nil
	}
	for i := range r.peers {
		if s := &r.peers[i]; s.Stopped && remains(s.Node) {
			nodes = append(nodes, s.Node)
		}
	}
	return nodes
}

// wanted returns the nodes that the roster after x should list, in ascending order. awaited
// reports that some node waits for that roster in order to stop.
func (r *Rosters) wanted(x *Roster) (nodes []uint64, awaited bool) {
	for _, id := range slices.Concat(r.members, x.Nodes) {
		s := r.declaration(id)
		if id == r.own.Node {
			s = &r.own
		}
		switch {
		case slices.Contains(r.gone, id):
		case s != nil && s.Leaving != 0:
			// Leaving is the newest version that the node knew when it asked. It waits for a later
			// one, even if x does not list it.
			awaited = awaited || s.Leaving >= x.Version && !s.Stopped
		// A listed node keeps its part even while it is silent. A new node must respond.
		case x.lists(id) || s != nil && r.serves(s):
			nodes = append(nodes, id)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes), awaited
}

// settled reports whether all nodes of a roster use it. A node that skipped it would lose the
// tokens that come with it. That can happen only if tokens move with the capacity, which MoveTokens
// turns on. Otherwise, it is enough that this node knows the roster as agreed.
func (r *Rosters) settled(x *Roster) bool {
	return x.Agreed && (!r.movesTokens || !slices.ContainsFunc(x.Nodes, func(id uint64) bool {
		if id == r.own.Node || slices.Contains(r.gone, id) {
			return false
		}
		s := r.declaration(id)
		return s == nil || s.find(x.Version) == nil || !s.find(x.Version).Agreed
	}))
}

// earliestFrom returns the earliest From of a roster that needs no announcement of the nodes
// outside. hasLeft must hold for each of them, so that is the latest From of their rosters: if C is
// outside from Monday on and D from Tuesday on, it is Tuesday.
//
// It ignores a From of math.MaxInt64, which no roster can reach. A node publishes that value after
// it has handed over the budgets of all future periods, in order to leave for good.
func (r *Rosters) earliestFrom() (from int64) {
	for s := range r.declarations {
		if z := s.outside(); z != nil && z.From != math.MaxInt64 && !slices.Contains(r.gone, s.Node) {
			from = max(from, z.From)
		}
	}
	return from
}

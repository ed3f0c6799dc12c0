package rights

import "slices"

// An operator can have the running budgets divided again, for example to recover the part of a
// lost node. That begins a new division, in which each node takes its part of the budget minus the
// spending that it reads in the rows. Nodes read at different times, and a hold that ends in
// between lowers the spending by its unused rest.
//
// Suppose that A and B divide a budget of 900. The rows show 300, of which 100 are in an open hold
// of A. A reads 300, and takes 300 as its part. The hold ends with 60, so B reads 260, and takes
// 320. If A also regained the rest of 40, both would have 660, although only 640 are left.
//
// The invariant is that a rest which some node may have counted into its part does not return to
// the rights as well. So the rest of a hold from before the division returns only after these
// steps:
//
//  1. Each node reads the spending of all budgets, and states that in Counted.
//  2. Each node learns that all nodes have read it, and states so in HeardCounts.
//  3. A node that has HeardCounts from all nodes lets such rests return, and states so in
//     FinalCounts.
//
// A node drops the rest of such a hold if it learns of the settlement before its third step. In the
// example, A and B thus have 300 + 320 = 620, which is 20 too few.
//
// Counted alone would not be enough. Suppose that a third node C states Counted, then settles A's
// hold, and that B reads the rows with this settlement. A could have Counted from all nodes before
// the settlement arrives, and would regain the 40. HeardCounts prevents that. C has settled before
// B states Counted, and C states HeardCounts only after that. C's changes arrive in their order, so
// A has the settlement before it has C's HeardCounts.
//
// So that no tokens are lost either, the caller keeps the rows still during these steps. It closes
// the budgets with AwaitCounts, so that they admit no calls, and postpones the booking of holds
// that end. Those measures end after a timeout, and the invariant does not depend on them.
//
// Divisions are numbered, and 0 means that the budgets were never divided again. Counted,
// HeardCounts and FinalCounts each have the last division for which a node has taken that step.

// countsOf reports whether each node that takes part in the last division has reached a step for
// it. count returns the last division for which a declaration has reached that step.
func (r *Rosters) countsOf(count func(*Declaration) uint64) bool {
	at := slices.IndexFunc(r.own.Rosters, func(x Roster) bool { return x.Anew && x.Division == r.own.Division })
	// The roster that began the division (Anew) names the nodes that take part in it. This node
	// lacks that roster if it has begun with a later one, or has dropped it as one of its oldest.
	// Either way, a later roster of the same division exists, and Next creates one only after all
	// those nodes have published the first as agreed. The caller reads the spending before it
	// publishes that. So the others have read, unless a reading has failed, and this node waits
	// only for its own step.
	if at < 0 {
		return count(&r.own) >= r.own.Division
	}
	return !slices.ContainsFunc(r.own.Rosters[at].Nodes, func(id uint64) bool {
		s := r.declaration(id)
		if id == r.own.Node {
			s = &r.own
		}
		// A node that has left the newest roster, or has left the cluster for good, is not awaited.
		takesPart := r.newest().lists(id) && !slices.Contains(r.gone, id)
		return takesPart && (s == nil || count(s) < r.own.Division)
	})
}

// HasCounted reports whether this node has read the spending for the last division.
func (r *Rosters) HasCounted() bool { return r.own.Counted >= r.own.Division }

// Count states that this node has read the spending of all budgets. The declaration and this node's
// records of the budgets must reach the disk together. Otherwise, the node could read the rows
// again after a crash, when the others already let rests return.
func (r *Rosters) Count() {
	r.own.Counted = r.own.Division
	r.changed()
}

// HearCounts takes the second and the third step, as far as the declarations of the other nodes
// allow. The second needs Counted from all nodes, and the third needs HeardCounts from all nodes.
// Each is stated once for a division.
//
// r.closed means that this node has lost its rights, because its disk was copied or restored. It
// then states nothing.
func (r *Rosters) HearCounts() {
	if !r.closed && r.own.HeardCounts < r.own.Division && r.HasCounted() && r.countsOf(func(s *Declaration) uint64 { return s.Counted }) {
		r.own.HeardCounts = r.own.Division
		r.changed()
	}
	if !r.closed && r.own.FinalCounts < r.own.Division && r.CountsAreFinal() {
		r.own.FinalCounts = r.own.Division
		r.changed()
	}
}

// CountsAreFinal reports whether the rest of the holds from before the last division may return.
func (r *Rosters) CountsAreFinal() bool {
	return r.own.Division == 0 || r.HasCounted() && r.countsOf(func(s *Declaration) uint64 { return s.HeardCounts })
}

// AwaitCounts closes the budgets of a division, and of all later ones, until all nodes have
// counted. A node that counts later would otherwise subtract calls that have already spent new
// rights, so that those calls would be paid twice.
//
// The caller passes 1 at its start, which covers every division. If the wait for division 3 takes
// too long, it passes 4, which opens the budgets. That may lose tokens, but creates none.
func (r *Rosters) AwaitCounts(division uint64) {
	if r.awaitedFrom != division {
		r.awaitedFrom = division
		r.changes++
	}
}

func (r *Rosters) awaitsCounts() bool {
	return r.awaitedFrom != 0 && r.own.Division >= r.awaitedFrom && r.own.HeardCounts < r.own.Division
}

// AwaitsCounts reports whether the budgets are closed because of [Rosters.AwaitCounts].
func (s *Shares) AwaitsCounts() bool { return s.counting }

// RestsReturnEverywhere reports whether all nodes have stated that their counts are final. From
// then on, the caller books the holds that it has postponed. Any node may settle a hold, so before
// then its rest could reach a node that still drops it.
func (r *Rosters) RestsReturnEverywhere() bool {
	return r.own.Division == 0 || r.HasCounted() && r.countsOf(func(s *Declaration) uint64 { return s.FinalCounts })
}

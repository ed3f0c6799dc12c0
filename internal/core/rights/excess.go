package rights

import (
	"slices"
)

// Two clusters that merge have each divided every budget among their own nodes. If A and B each
// ran alone under a budget of 900, they have parts of 900 each, and could admit 1,800 together.
// Only a new division of the running periods repairs that; see Rosters.Redivide. It needs every
// member, so until then, each node that sees the excess closes its budgets.
//
// A node finds the excess in the declarations, in which each node publishes its entitlements. An
// entitlement covers all periods that begin in some interval, and one of three entitlements gives a
// third of each budget. To close the budgets is to admit nothing under them; see Withhold.
//
// The declaration of a node that is gone does not count here.

// Overdivided reports whether the parts of the running budgets add up to more than the whole. Two
// clusters that have merged each bring a whole division.
//
// Periods that began at different times can be divided differently, so it tests two of them: a
// period that begins now, and one that began with this month in UTC. The weight of a node is the
// sum of its fractions of these two periods. The fractions of each period should add up to 1, and
// all weights therefore to 2. In a cluster of three, each node has 1/3 + 1/3. If A and B each ran
// alone, each has 1 + 1, and the sum is 4.
//
// Declarations of different ages can count one entitlement twice while it passes from one node to
// another, so the caller must confirm that they are current.
func (r *Rosters) Overdivided(wall int64) bool {
	const rounding = 1e-6
	var weight float64
	for s := range r.declarations {
		if !slices.Contains(r.gone, s.Node) {
			weight += s.weight(wall)
		}
	}
	return weight > 2+rounding // a weight covers two periods
}

// CanRedivide reports whether all members have their rights, and no new division is on its way.
//
// Divisions are numbered. In a declaration, Division is the one to which the node's entitlements
// belong, and Redivide is the one that the node asks for. A member lacks its rights if its process
// has started on a backup or on a copy of a disk.
func (r *Rosters) CanRedivide() bool {
	for s := range r.declarations {
		isDividing := s.Division != r.own.Division || s.Redivide > s.Division
		isReady := !isDividing && r.hasRights(s)
		if !isReady && !slices.Contains(r.gone, s.Node) {
			return false
		}
	}
	return true
}

// Withhold closes or opens the budgets of this node. A new division needs every member, so the
// others must not spend an excess while one member is stopped or cannot write.
func (r *Rosters) Withhold(withheld bool) {
	if r.withheld != withheld {
		r.withheld = withheld
		r.changes++
	}
}

// Withheld reports whether [Rosters.Withhold] has closed the budgets of this node.
func (s *Shares) Withheld() bool { return s.withheld }

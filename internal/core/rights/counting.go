package rights

import "slices"

// After a new division, each node divides a budget minus the spending that it reads in the rows. The rest of an older hold that ends
// before a node has read the rows is in that node's part already, and must not return to the rights as well. So such a rest returns only
// after these steps:
//
//	division agreed ──► each node reads all budgets ──► each node has heard that of all ──► the rest of older holds returns
//
// The second statement of a node follows every settlement of that node which another one may have read.

// countsOf reports whether each node that takes part in the last division has a count for it.
func (r *Rosters) countsOf(count func(*Statement) uint64) bool {
	at := slices.IndexFunc(r.own.Rosters, func(x Roster) bool { return x.Anew && x.Division == r.own.Division })
	if at < 0 {
		return count(&r.own) >= r.own.Division
	}
	return !slices.ContainsFunc(r.own.Rosters[at].Nodes, func(id uint64) bool {
		s := r.statement(id)
		if id == r.own.Node {
			s = &r.own
		}
		takesPart := r.newest().lists(id) && !slices.Contains(r.gone, id)
		return takesPart && (s == nil || count(s) < r.own.Division)
	})
}

// HasCounted reports whether this node has read the spending for the last division.
func (r *Rosters) HasCounted() bool { return r.own.Counted >= r.own.Division }

// Count states that this node has read the spending of all budgets. The statement and the stocks must reach the disk together.
func (r *Rosters) Count() {
	r.own.Counted = r.own.Division
	r.changed()
}

// HearCounts states that all nodes have counted, and that the counts are final, as far as that is so.
func (r *Rosters) HearCounts() {
	if !r.closed && r.own.HeardCounts < r.own.Division && r.HasCounted() && r.countsOf(func(s *Statement) uint64 { return s.Counted }) {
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
	return r.own.Division == 0 || r.HasCounted() && r.countsOf(func(s *Statement) uint64 { return s.HeardCounts })
}

// AwaitCounts closes the budgets of a division, and of all later ones, until all nodes have counted.
// A node that counts later would otherwise subtract calls that have already spent new rights.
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

// RestsReturnEverywhere reports whether all nodes have stated that their counts are final.
func (r *Rosters) RestsReturnEverywhere() bool {
	return r.own.Division == 0 || r.HasCounted() && r.countsOf(func(s *Statement) uint64 { return s.FinalCounts })
}

package rights

import "slices"

// While a member is down, no new roster becomes agreed, so a node that joins gets no places of its
// own under a limit of concurrency. It borrows them instead: it uses the roster of its peers, with
// a part of zero, and asks them for free places.
//
// Suppose that A, B and C have 2 places each of a limit of 6, C is down, and D joins. A lends D a
// place, and D opens a hold. The next agreed roster ends all transfers. If the others then divided
// all 6 places without having heard of D's hold, there could be 7 holds.
//
// The invariant is that the places are divided again only after each borrower has stated its open
// holds. A node waits for the nodes of every roster that it has heard of; see unplaced. So a node
// borrows only if a lender has announced a pending roster that lists it.
//
// Places.Roster, in a declaration, is the only roster by which that node opens holds.

// pending returns the first roster that the node has adopted and does not know as agreed, or nil.
func (s *Declaration) pending() *Roster {
	in := s.inUse()
	if at := slices.IndexFunc(in, func(x Roster) bool { return !x.Agreed }); at >= 0 {
		return &in[at]
	}
	return nil
}

// joins reports whether a node has adopted a roster that will give it a part.
func (s *Declaration) joins() bool {
	return slices.ContainsFunc(s.inUse(), func(x Roster) bool { return !x.Agreed && x.lists(s.Node) })
}

// lentRoster returns the roster under which this node may borrow, or nil. The lender must be in
// reach, because the others could otherwise forget it without ever hearing of the pending roster.
func (r *Rosters) lentRoster() *Roster {
	if !r.own.joins() {
		return nil
	}
	for i := range r.peers {
		lender := &r.peers[i]
		next := lender.pending()
		isInReach := r.reaches(lender.Node) && !slices.Contains(r.gone, lender.Node)
		if !isInReach || next == nil || !next.lists(r.own.Node) {
			continue
		}
		// x is the lender's last agreed roster. The lender must open its holds by x, because
		// transfers count only within one roster, and this node must not go back to an earlier
		// roster than it has stated. Borrowing is for a lender that has places in x, and a borrower
		// that has none.
		x := &lender.inUse()[0]
		isInUse := x.Version == lender.Places.Roster && x.Version >= r.own.Places.Roster
		if isInUse && x.lists(lender.Node) && !x.lists(r.own.Node) {
			return x
		}
	}
	return nil
}

// borrowers returns the other nodes whose open holds, unless they are strays, occupy borrowed
// places.
func (r *Rosters) borrowers() (nodes []uint64) {
	for i := range r.peers {
		if s := &r.peers[i]; s.joins() && !slices.Contains(r.gone, s.Node) {
			nodes = append(nodes, s.Node)
		}
	}
	return nodes
}

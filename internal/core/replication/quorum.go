package replication

import "github.com/openclaw/clawd/crdt"

// Quorum counts the members that a node is in contact with. Self is one of them.
type Quorum struct {
	members, reached int
	first            crdt.NodeID
	firstReached     bool
}

// Add counts a member.
func (q *Quorum) Add(member crdt.NodeID, reached bool) {
	q.members++
	if reached {
		q.reached++
	}
	if q.members == 1 || member < q.first {
		q.first, q.firstReached = member, reached
	}
}

// Majority reports whether more than half of the members were reached. Of two halves, the
// one with the smallest node ID is the majority.
func (q *Quorum) Majority() bool {
	return 2*q.reached > q.members || 2*q.reached == q.members && q.firstReached
}

// most is Majority without the rule for a tie.
func (q *Quorum) most() bool { return 2*q.reached > q.members }

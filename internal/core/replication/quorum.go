package replication

import "github.com/openclaw/clawd/crdt"

// During a partition, each side sees the other as failed. Some actions are safe only if at most one
// side takes them, so a node first checks that it is in contact with a majority. census.go chooses
// the members that count. A majority allows a node to:
//
//   - take over the share of the limits that was kept for a failed peer;
//   - delete old rows without waiting any longer for an absent member;
//   - rely on knowing which API keys are revoked.
//
// The invariant is that of two separate groups that count the same members, at most one is a
// majority. Suppose that the nodes 1, 2, 3 and 4 split into {1, 4} and {2, 3}. Neither group has
// more than half. So that one of them can still act, Majority gives the tie to {1, 4}, which has
// the smallest ID.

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

// most reports whether more than half of the members were reached, without the rule for a tie.
// Census.admits uses it to decide whether a node may become a voter. Writes to the store also break
// no tie, so the admission counts in the same way as they do.
func (q *Quorum) most() bool { return 2*q.reached > q.members }

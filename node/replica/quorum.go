package replica

import (
	"time"

	"github.com/openclaw/clawd/crdt"
)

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

// ReachesMajority reports whether this node and the members that it heard from recently are
// a majority. The node that revokes a key also reaches one. So both have a member in common,
// or are on the same side of a partition, where a push delivers the revocation.
func ReachesMajority(members []MemberInfo, maxSilence time.Duration) bool {
	var q Quorum
	for i := range members {
		if m := &members[i]; m.Gone == "" {
			q.Add(m.Node, m.Self || m.State == PeerAlive && m.Staleness <= maxSilence)
		}
	}
	return q.Majority()
}

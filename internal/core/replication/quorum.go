package replication

import (
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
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
//
// Members that have stopped in order do not count; see [State.Stop].
func ReachesMajority(members []MemberInfo, maxSilence time.Duration) bool {
	voters, all := countVotes(members, maxSilence)
	return voters.Majority() || voters.members < minVoters && all.Majority()
}

func countVotes(members []MemberInfo, maxSilence time.Duration) (voters, all Quorum) {
	for i := range members {
		m := &members[i]
		if m.Gone != "" || m.Newcomer {
			continue
		}
		reached := m.Self || m.State == PeerAlive && m.Staleness <= maxSilence
		all.Add(m.Node, reached)
		if !m.Stopped {
			voters.Add(m.Node, reached)
		}
	}
	return voters, all
}

// minVoters members keep their votes when they stop, so that no majority depends on the return of one particular node. If several
// stop at once and fewer remain, a majority of all members is enough, too.
const minVoters = 3

// voteSilence is the maximum age of a peer's last page at which the peer counts for a change of votes.
const voteSilence = 3 * time.Second

// giveUpVote ends the vote of a node that stops in order. If the node returns, it votes again only after it has reached a majority of
// the others, which know all revocations.
func (s *State) giveUpVote(tx commit.Tx) error {
	voters, _ := countVotes(s.members(tx), voteSilence)
	if s.voteless(s.self) || voters.members <= minVoters || !voters.Majority() {
		return nil
	}
	return s.regs.Put(tx, stopKey(s.self, stoppedSuffix), crdt.Register{Value: []byte("stopped")}, 0)
}

func (t *memberTable) voteless(n crdt.NodeID) bool { return t.stops[n].voteless.set }

// resumeVote gives the vote back to a node that has returned.
func (s *State) resumeVote(tx commit.Tx) {
	if !s.voteless(s.self) || s.stopping {
		return
	}
	members := s.members(tx)
	for i := range members {
		if !members[i].Heard { // the staleness of such a member is only the age of this process
			members[i].State = PeerUnknown
		}
	}
	if ReachesMajority(members, voteSilence) {
		_ = s.regs.Put(tx, stopKey(s.self, stoppedSuffix), crdt.Register{Deleted: true}, 0) // the next tick tries again
	}
}

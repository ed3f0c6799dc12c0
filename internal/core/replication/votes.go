package replication

import (
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
)

// A voter is a member that counts for the majorities which confirm writes.
//
// Nodes learn of new members at different times, so two groups of nodes can disagree on the size
// of a majority. Suppose that C is cut off from A and B, and that D and E start beside C. If they
// could vote at once, C, D and E would be three of five, while A and B are two of the three that
// they know. Both sides could then grant the same lock.
//
// So a new or returning member serves at once, but has no vote, and its copies count for no
// majority. It gets its vote only when it has caught up with enough voters; Census.admits has the
// rule. The invariant is that a new voter has every confirmed write, and gives no second group a
// majority. In the example, D and E reach only one of the three voters, so they wait until the
// partition ends. Census.admits also names the limit of the rule, in a cluster in which nearly all
// voters have stopped.
//
// A member says in a register that it waits, and deletes that register to take its vote. A member
// without the register is a voter.
//
// A clean stop also concerns a second majority, the one that revokes API keys. A member that
// abstains does not count for that one, and says so in another register. So a member passes through
// these states:
//
//   - A newcomer has the register ".new" with the value "new" (Enrol), until it deletes it (admit).
//   - A voter has no such register.
//   - When it stops cleanly, it announces that (participation.go). It also writes ".stopped"
//     (abstain), provided that more than minVoters members count for revocation, and it reaches a
//     majority of them.
//   - When it returns, it has ".new" with the value "back", until it deletes it (admit).
//     Independently, it deletes ".stopped" when it reaches a majority for revocation
//     (endAbstention).
//
// A Census lists the members as this node sees them, and begins with this node.

// newSuffix follows the node ID in the name of the register of a member that waits for its vote.
const newSuffix = ".new"

// The values of that register. Release 0.8.0 reads both as waitsAsNew.
const (
	waitsAsNew      = "new"
	waitsAsReturned = "back"
)

// voteSilence is the maximum age of a peer's last page at which the peer counts for a change of
// votes.
const voteSilence = 3 * time.Second

func (s *State) awaitsVote() bool { return s.stops[s.self].waitsAs != "" }

// Enrol makes this node a newcomer, unless it has run before. Call it before the first flush.
func (s *State) Enrol(now crdt.Instant) error {
	tx := s.node.Begin(now)
	defer tx.End()
	for origin, run := range s.runs.all {
		if run.Node == s.self && origin != s.node.Run {
			return nil
		}
	}
	s.node.RequestFlush()
	return s.regs.Put(tx, stopKey(s.self, newSuffix), crdt.Register{Value: []byte(waitsAsNew)}, 0)
}

// AwaitsVote reports whether this node waits for its vote.
func (s *State) AwaitsVote() bool {
	defer s.node.Read().End()
	return s.awaitsVote()
}

// Admit gives this node its vote with the next flush, if it has caught up with enough voters. Each
// tick makes the same check.
func (s *State) Admit(now crdt.Instant) {
	tx := s.node.Begin(now)
	defer tx.End()
	s.admit(tx)
}

func (s *State) admit(tx commit.Tx) {
	if !s.awaitsVote() || s.stopping {
		return
	}
	// CaughtUp says whether this node has all that a member named in its last acknowledgement, and
	// when that arrived. A member may be ahead if it is in contact, and this node does not have all
	// that.
	isCaughtUp := func(m *MemberInfo) bool {
		at, isKnown := s.CaughtUp(tx, m.Node)
		return m.Self || isKnown && tx.Now.Mono-at <= voteSilence.Nanoseconds()
	}
	mayBeAhead := func(m *MemberInfo) bool {
		_, isKnown := s.CaughtUp(tx, m.Node)
		return !isKnown && (m.Heard || m.State == PeerAlive)
	}
	if !s.Census(tx).admits(isCaughtUp, mayBeAhead) {
		return
	}
	// A full flush also writes the rows of peers that otherwise wait in memory. So what the voters
	// had is on the disk before any peer learns of the vote. If the write fails, the next tick
	// tries again.
	s.node.RequestFull()
	_ = s.regs.Put(tx, stopKey(s.self, newSuffix), crdt.Register{Deleted: true}, 0)
}

// abstain takes this node, which is shutting down cleanly, out of the majority that revokes API
// keys. If the node returns, it counts again only after it has reached a majority of the others,
// which know all revocations.
func (s *State) abstain(tx commit.Tx) error {
	if c := s.Census(tx); c[0].Abstains || !c.mayAbstain() {
		return nil
	}
	return s.regs.Put(tx, stopKey(s.self, stoppedSuffix), crdt.Register{Value: []byte("stopped")}, 0)
}

// endAbstention undoes abstain for a node that has returned.
func (s *State) endAbstention(tx commit.Tx) {
	if !s.stops[s.self].abstains.set || s.stopping {
		return
	}
	members := s.Census(tx)
	for i := range members {
		// The staleness of a member that this process has never heard is only the age of the
		// process. Just after the start, that would look like recent contact.
		if !members[i].Heard {
			members[i].State = PeerUnknown
		}
	}
	if members.ReachesMajority(voteSilence) {
		_ = s.regs.Put(tx, stopKey(s.self, stoppedSuffix), crdt.Register{Deleted: true}, 0) // the next tick tries again
	}
}

package replication

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
)

// A newcomer serves at once, but has no vote, and its copies count for no majority. Otherwise, new
// nodes beside a member that is cut off would form a second majority. The newcomer says so in a
// register, which it deletes when it has caught up with most of the voters. A member without that
// register is a voter, so members of earlier releases keep their votes.

// newSuffix follows the node ID in the name of that register.
const newSuffix = ".new"

func (t *memberTable) isNewcomer(n crdt.NodeID) bool { return t.stops[n].isNew }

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
	return s.regs.Put(tx, stopKey(s.self, newSuffix), crdt.Register{Value: []byte("new")}, 0)
}

// IsNewcomer reports whether this node waits for its vote.
func (s *State) IsNewcomer() bool {
	defer s.node.Read().End()
	return s.isNewcomer(s.self)
}

// Admit gives a newcomer its vote with the next flush, if that is due. Each tick does so, too.
func (s *State) Admit(now crdt.Instant) {
	tx := s.node.Begin(now)
	defer tx.End()
	s.admit(tx)
}

func (s *State) admit(tx commit.Tx) {
	if !s.isNewcomer(s.self) || s.stopping {
		return
	}
	voters := slices.DeleteFunc(s.Serving(tx), s.isNewcomer)
	reached := 0
	for _, n := range voters {
		at, isCaughtUp := s.CaughtUp(tx, n)
		if isCaughtUp && tx.Now.Mono-at <= voteSilence.Nanoseconds() {
			reached++
		}
	}
	if len(voters) > 0 && 2*reached <= len(voters) {
		return
	}
	s.node.RequestFull()                                                            // what the voters had is on the disk before any peer learns of the vote
	_ = s.regs.Put(tx, stopKey(s.self, newSuffix), crdt.Register{Deleted: true}, 0) // the next tick tries again
}

// Votes reports whether the copies of a member count for a majority. A member may be a newcomer
// until its first changes have arrived.
func (s *State) Votes(tx commit.Tx, n crdt.NodeID) bool {
	if s.isNewcomer(n) {
		return false
	}
	if p := s.peers[n]; n == s.self || (p != nil && p.isIntroduced) {
		return true
	}
	_, isCaughtUp := s.CaughtUp(tx, n)
	return isCaughtUp
}

package replication

import (
	"math"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/commit"
)

// The methods of this file tell a feature how far changes have spread. For example, the store lets
// a read wait until this node has Reached the write that the reader has seen elsewhere.
//
// The invariant is that no answer claims a change that is missing, or that read would return an
// older value. Visible is the one exception: it names what a reader may have seen, so it must
// never be too low.
//
// A member acknowledges the version on its disk. A node collects a run once all members have its
// rows.
//
// A peer that sends a run leaves out each write that a later one has replaced. Suppose that A's
// write with seq 5 was replaced by one of B, which has not arrived here. This node's vector of A is
// then 5, although it has neither value. That part of the vector is in doubt, and doubts.limit
// returns 4; see doubt.go. Doubts limit each claim about what this node has. The acknowledgements
// of members need no limit, because a node never stores a vector that is in doubt.
//
// For the run of another node, these measures ascend: the vector on the disk (durableVV), the
// vector in memory without its doubts (certainVersion), the whole vector in memory (recv), and
// Visible.

// Reached reports whether this node has the changes of a run up to a seq, or what has replaced
// them.
func (s *State) Reached(tx commit.Tx, run crdt.Origin, seq uint64) bool {
	return s.doubts.limit(run, s.knownUpTo(tx, run)) >= seq
}

// Running reports whether this node knows a run, and knows of no end of its process.
func (s *State) Running(_ commit.Tx, run crdt.Origin) bool {
	known := s.runs.all[run]
	return known != nil && !known.Sealed()
}

// Visible returns a version that covers all that a reader can see on this node, except the own
// changes that no flush has taken yet.
//
// A reader also sees changes beyond the vector, from a transfer whose end is missing. incomplete is
// the last seq of those. The result is thus an upper bound, and may cover changes that this node
// lacks.
func (s *State) Visible(commit.Tx) crdt.VersionVector {
	version := s.recv.Version()
	for o, run := range s.runs.all {
		if run.incomplete > version[o] {
			version[o] = run.incomplete
		}
	}
	return version
}

// Complete returns a version of which this node has every change, so that a peer can reach it by a
// pull from this node. It is at least what this node has acknowledged.
func (s *State) Complete(tx commit.Tx) crdt.VersionVector {
	version := s.certainVersion(tx)
	version[s.node.Run] = s.Written(tx)
	return version
}

// Written returns the last seq of this run that is on its disk.
func (s *State) Written(commit.Tx) uint64 { return s.durableVV[s.node.Run] }

// Settled returns a version that every member has on its disk, this node included.
func (s *State) Settled(commit.Tx) crdt.VersionVector {
	version, others := make(crdt.VersionVector, len(s.runs.all)), s.otherMembers()
	for o := range s.runs.all {
		// If some member has collected the run, all members had all of it.
		version[o] = math.MaxUint64
		if !s.runs.everyMemberHas(o) {
			version[o] = min(s.durableVV[o], s.acks.Min(o, others))
		}
		version[o] = s.doubts.limit(o, version[o])
	}
	return version
}

// Acknowledged reports whether a member has the changes of a run up to a seq on its disk.
func (s *State) Acknowledged(_ commit.Tx, member crdt.NodeID, run crdt.Origin, seq uint64) bool {
	return s.acks.Of(member, run) >= seq || s.runs.everyMemberHas(run)
}

// flushAllowance is how long a change may wait for the disk of a member. An acknowledgement names
// only stored changes, so it may omit those of this last interval.
const flushAllowance = time.Second

// HeardAll returns a wall time such that this node has everything that the members wrote before
// it. It returns 0 if it knows no such time.
func (s *State) HeardAll(tx commit.Tx) int64 {
	// ok says that this node has all that the members named in their last acknowledgements, and
	// mono is when the oldest of these arrived. If that was 2 s ago and it is 12:00:10, the result
	// is 12:00:07, after 1 s of flushAllowance. Without other members, mono is math.MaxInt64, and
	// the result is the present time.
	mono, ok := s.CaughtUp(tx, s.otherMembers()...)
	if !ok {
		return 0
	}
	return tx.Now.Wall - max(0, tx.Now.Mono-(mono-flushAllowance.Nanoseconds()))/int64(time.Millisecond)
}

// hurryFor starts a full flush if the asking node may be waiting for this node to acknowledge its
// writes.
func (s *State) hurryFor(_ commit.Tx, q *antientropy.Pull) {
	// The asking node has stored more of its run than this node has, and this node has further
	// changes of that run in memory. Only a full flush writes those, and only stored changes are
	// acknowledged.
	if o := q.Run.Origin; s.durableVV[o] < q.Durable[o] && s.dirtyVectors[o] {
		s.node.RequestFull()
		s.node.RequestFlush()
	}
}

// CanRelay reports whether the asking node has changes of a silent third node that this node lacks.
func (s *State) CanRelay(now crdt.Instant, q *antientropy.Pull) bool {
	tx := s.node.Read()
	defer tx.End()
	for o, seq := range q.Durable {
		if o != q.Run.Origin && s.recv.FellSilent(o, now.Mono) && !s.hasEntries(tx, o, seq) {
			return true
		}
	}
	return false
}

package replication

import (
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
)

// This file keeps the vectors of a node.
//
// The invariant is that a vector does not reach the disk before the changes that it covers. Only a
// full flush writes all rows of peers, so only a full flush writes their vectors. Suppose that B
// has stored A's changes up to seq 10, and has merged 11 to 20 in memory. Received returns 20 for
// A, and Stored returns 10. If B stored the 20 without the rows and crashed, it would never ask for
// 11 to 20 again.

// vectorState has the version vectors: what this node knows of each run in memory and on
// disk, and what the peers have acknowledged. The state lock guards it.
type vectorState struct {
	recv         *antientropy.Receiver
	acks         antientropy.Acks
	dirtyVectors map[crdt.Origin]bool
	savedStable  map[crdt.Origin]int64 // the stable times that are stored, or marked for a flush
	durableVV    crdt.VersionVector    // as of the last completed flush
}

func newVectorState() vectorState {
	return vectorState{
		dirtyVectors: make(map[crdt.Origin]bool),
		savedStable:  make(map[crdt.Origin]int64),
		durableVV:    make(crdt.VersionVector),
	}
}

// savedStableStep is how far a stable time moves before it is written: a page without rows
// must not cost an fsync.
const savedStableStep = int64(time.Minute / time.Millisecond)

// noteVector marks a vector that has moved, so that the next full flush writes it.
func (s *vectorState) noteVector(o crdt.Origin, before antientropy.Vector) {
	after := s.recv.Vector(o)
	if after.Seq != before.Seq || after.Stable-s.savedStable[o] >= savedStableStep {
		s.savedStable[o] = after.Stable
		s.dirtyVectors[o] = true
	}
}

// setVector moves the vector of the own run. A run without changes stores no vector.
func (s *vectorState) setVector(own crdt.Origin, v antientropy.Vector) {
	before := s.recv.Vector(own)
	s.recv.Set(own, v)
	if v.Seq > 0 {
		s.noteVector(own, before)
	}
}

// takeVectors returns the vectors to be written. Every flush has all own rows, so it takes the own
// vector. Only a full flush takes the vectors of other runs, and they stay marked until then.
func (s *vectorState) takeVectors(own crdt.Origin, full bool) map[crdt.Origin]antientropy.Vector {
	taken := make(map[crdt.Origin]antientropy.Vector, len(s.dirtyVectors))
	for o := range s.dirtyVectors {
		if full || o == own {
			taken[o] = s.recv.Vector(o)
			delete(s.dirtyVectors, o)
		}
	}
	return taken
}

// saveStable marks the vectors whose stable times are ahead of the saved ones, and updates stable
// accordingly. The caller then deletes rows by these times, which requests a full flush, so the
// times reach the disk with the deletions.
//
// Suppose that a row were deleted on the disk while the stored stable time still showed it as
// young. After a restart, a consistency check would take the row for lost, merge it again, and
// count it twice.
func (s *vectorState) saveStable(stable map[crdt.Origin]stableTime) {
	for o, st := range stable {
		if st.now > st.saved {
			s.dirtyVectors[o] = true
			s.savedStable[o] = max(s.savedStable[o], st.now)
			stable[o] = stableTime{st.now, st.now}
		}
	}
}

func (s *vectorState) forgetVector(o crdt.Origin) {
	s.recv.Forget(o)
	delete(s.durableVV, o)
	delete(s.dirtyVectors, o)
}

// Received returns the version vector in memory. It may cover a replaced write whose replacement
// has not arrived yet; see doubt.go.
func (s *State) Received() crdt.VersionVector {
	defer s.node.Read().End()
	return s.recv.Version()
}

// Stored returns the version vector of the last flush on disk.
func (s *State) Stored() crdt.VersionVector {
	defer s.node.Read().End()
	return s.durableVV.Clone()
}

// Lacks reports whether a version covers changes that are not on the disk of this node.
func (s *State) Lacks(version crdt.VersionVector) bool {
	defer s.node.Read().End()
	for o, seq := range version {
		if seq > s.durableVV[o] && !s.runs.isCollected(o) {
			return true
		}
	}
	return false
}

package replication

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/storage"
)

// This file answers GET /v1/digest, with which a program can look whether two nodes have the same
// data. It changes nothing, and no node asks this question: nodes find and repair differences as
// comparison.go describes.
//
// A digest has a sum for each of 1,024 groups of keys, called digest buckets. If A and B have equal
// vectors, but B has lost a row, their digests differ in the bucket of that row's key.

// Digest sums all rows and registers on disk that the vectors cover, except those that are about to
// be collected. Two replicas with equal vectors have equal digests.
func (s *State) Digest(now crdt.Instant) (*antientropy.Digest, error) {
	view, err := s.View()
	if err != nil {
		return nil, err
	}
	defer view.Release()
	vectors, err := view.Vectors()
	if err != nil {
		return nil, err
	}
	collected := s.collectable(now)
	// The filter leaves out what two nodes with equal vectors need not both have: entries beyond
	// the vector, rows that are due for collection, which each node deletes at its own time, the
	// rows that a node keeps of a deleted counter (Kept), and registers that are short-lived or may
	// have ended (Comparable).
	sums, err := view.Digest(storage.DigestFilter{
		Row: func(kind crdt.Kind, key string, o crdt.Origin, row crdt.Row) bool {
			return row.Seq <= vectors[o].Seq && !collected.row(o, &row) && !s.buckets.Counters.Kept(kind, key)
		},
		Space: s.regs.ComparesSpace,
		Register: func(key string, reg crdt.Register) bool {
			// A collected run may have no vector any more.
			return (reg.Seq <= vectors[reg.Origin].Seq || collected.due[reg.Origin]) && s.regs.Comparable(now.Wall, key, &reg)
		},
	})
	if err != nil {
		return nil, err
	}
	d := &antientropy.Digest{From: s.self, Vector: make(crdt.VersionVector, len(vectors)), Buckets: sums[:]}
	for o, v := range vectors {
		if v.Seq > 0 && !collected.due[o] {
			d.Vector[o] = v.Seq
		}
	}
	return d, nil
}

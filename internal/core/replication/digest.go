package replication

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/storage"
)

// This file answers GET /v1/digest and POST /v1/bucket, with which a program can look whether two
// nodes have the same data, and where they differ. It changes nothing, and no node asks these
// questions: nodes find and repair differences as comparison.go describes.
//
// A digest has a sum for each of 1,024 groups of keys, called digest buckets. If A and B have equal
// vectors, but B has lost a row, their digests differ in the bucket of that row's key, and
// DigestBucket lists the entries to compare.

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

// DigestBucket emits all rows and registers of one digest bucket, in incomplete pages by run.
func (s *State) DigestBucket(now crdt.Instant, index int, emit func(*antientropy.Page) error) error {
	view, err := s.View()
	if err != nil {
		return err
	}
	defer view.Release()
	vectors, err := view.Vectors()
	if err != nil {
		return err
	}
	found, err := s.bucketEntries(now, view, index)
	if err != nil {
		return err
	}
	runs := s.Runs()
	for _, o := range sortedKeys(found) {
		run, known := runs[o]
		if !known {
			continue
		}
		entries := found[o]
		slices.SortFunc(entries, bySeq)
		for chunk := range slices.Chunk(entries, antientropy.MaxPageEntries) {
			page := &antientropy.Page{
				Cluster: s.opts.Cluster, From: s.self, Clock: s.node.Clock.Now(now.Wall),
				Run: run, Stable: vectors[o].Stable, Entries: chunk,
			}
			if err := emit(page); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *State) bucketEntries(now crdt.Instant, view *storage.SyncedView, index int) (map[crdt.Origin][]crdt.Entry, error) {
	found := make(map[crdt.Origin][]crdt.Entry)
	for _, kind := range crdt.RowKinds {
		err := view.Cells(kind, "", "", func(key string, c *storage.Cell) bool {
			if storage.BucketOf(kind, key) == index {
				for _, slot := range c.Slots {
					found[slot.Origin] = append(found[slot.Origin], crdt.Entry{Kind: kind, Key: key, Row: slot.Row})
				}
			}
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	err := view.Registers("", "", func(key string, reg crdt.Register) bool {
		if storage.BucketOf(crdt.KindRegister, key) == index && !s.regs.PastExpiry(now.Wall, key, &reg) {
			found[reg.Origin] = append(found[reg.Origin], crdt.Entry{Kind: crdt.KindRegister, Key: key, Register: reg})
		}
		return true
	})
	return found, err
}

package replication

import (
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/storage"
)

// This file finds and repairs changes that a node has lost through a bug or a disk fault. A node's
// vector of a run, which is one process of a node, is the sequence number (seq) up to which it has
// all changes of that run. A pull asks only for later changes, so it never brings a lost one again.
//
// Suppose that A and B both have the vector 10 for a run of C, and that B has lost C's row with seq
// 7. Their digests, which are sums over all rows and registers, then differ in one digest bucket,
// which is the group of keys that contains the row. A sends the entries of that bucket with
// DigestBucket, and B merges the row with Repair.
//
// The invariant is that a repair never restores what this node has collected, which means deleted
// on purpose. The total of its key still contains a collected row, so the row would count twice.
// Digests need equal vectors; comparison.go compares nodes whose vectors differ.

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

// Repair merges a peer's entries that differ although the vectors cover them:
// this replica has lost an entry that its vector covers. It returns the number of repaired
// entries. More than 0 means a bug or a disk fault.
func (s *State) Repair(now crdt.Instant, p *antientropy.Page) (repaired int, err error) {
	if p.Cluster != s.opts.Cluster {
		return 0, s.reject(antientropy.ErrForeignCluster)
	}
	if err := p.Check(); err != nil {
		return 0, s.reject(err)
	}
	due := s.collectable(now).due
	tx := s.node.Begin(now)
	defer tx.End()
	// Only this process writes its own run. The rows of a run that is collected, or due for that,
	// are missing on purpose.
	if p.Run.Origin == s.node.Run || s.runs.isCollected(p.Run.Origin) || due[p.Run.Origin] {
		return 0, nil
	}
	if s.clockWentBack(tx) {
		return 0, nil // what this node has collected by its age would look lost
	}
	// The run is live, and its own node is in contact with this one, so another node's copy of its
	// rows is not trusted.
	if !s.runs.of(p.Run.Origin).Sealed() && s.recv.NeedsNoRelay(p, now.Mono) {
		return 0, nil // a check with the node of the run itself repairs these
	}
	m := s.mergerOf(tx, p)
	m.from.Repair, m.from.Deferred = true, false
	// A run announces a stable time, and every node collects the rows that were idle by that time.
	stable := max(p.Stable, s.recv.Vector(p.Run.Origin).Stable) // also of a sealed run, whose rows were collected by it
	before := s.regs.Stats().Written
	for i := range p.Entries {
		e := &p.Entries[i]
		if e.Seq() > m.from.Known {
			continue // the peer has only part of a session: this node need not have it
		}
		if e.Kind != crdt.KindRegister && bucket.Outdated(stable, &e.Row, bucket.RowLife(e.Kind, e.Key, s.opts.Idle)) ||
			e.Kind == crdt.KindRegister && s.regs.MayBeCollected(tx, e.Key, &e.Register) {
			continue // collected, or about to be
		}
		if err := m.join(e); err != nil {
			return 0, err
		}
	}
	repaired = m.news + int(s.regs.Stats().Written-before)
	s.stats.repaired.Add(uint64(repaired))
	return repaired, nil
}

// clockWentBack reports whether this node has collected by a much later time within the last day.
func (s *State) clockWentBack(tx commit.Tx) bool {
	const slack, memory = 10 * time.Minute, 24 * time.Hour
	return tx.Now.Wall+slack.Milliseconds() < s.latestFlush.Proven() && tx.Now.Mono-s.latestFlush.Mono < memory.Nanoseconds()
}

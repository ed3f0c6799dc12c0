package replication

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
)

// The changes of a pull arrive in the order in which they were written. After a long absence, an
// important register can thus wait behind a great many counters. This file answers a request for
// the registers of chosen name spaces alone, so that the asking node has them before its pull ends.

// maxPriorityBytes bounds the memory of AnswerPriority. Further registers arrive with the pull.
const maxPriorityBytes = 8 << 20

// AnswerPriority emits the registers of some spaces that the asking replica lacks, ahead of its
// pull. The pages move no vector, so the pull brings their entries again.
func (s *State) AnswerPriority(now crdt.Instant, q *antientropy.Pull, spaces []byte, emit func(*antientropy.Page) error) error {
	if q.Cluster != s.opts.Cluster {
		return s.reject(antientropy.ErrForeignCluster)
	}
	tx := s.node.Begin(now)
	refused := s.former.refuses(q.Run)
	known := s.offers(tx)
	tx.End()
	if refused {
		return s.reject(antientropy.ErrForgotten)
	}
	a := answer{s: s, now: now, q: q, emit: emit}
	if err := a.open(); err != nil {
		return err
	}
	defer a.view.Release()

	missing := make(map[crdt.Origin][]crdt.Entry)
	size := 0
	for _, space := range spaces {
		err := a.view.Registers(string(space), "", func(key string, reg crdt.Register) bool {
			if reg.Seq > q.Have[reg.Origin] {
				missing[reg.Origin] = append(missing[reg.Origin], crdt.Entry{Kind: crdt.KindRegister, Key: key, Register: reg})
				size += len(key) + len(reg.Value) + spareRowBytes
			}
			return size < maxPriorityBytes
		})
		if err != nil {
			return err
		}
	}
	for _, o := range known {
		entries := missing[o.run.Origin]
		// The asking process has its own changes, and the pull has separate pages for runs whose
		// rows are deleted.
		if o.stage >= runCollected || o.run.Origin == q.Run.Origin {
			continue
		}
		slices.SortFunc(entries, bySeq)
		g := s.pager(s.pageOf(now, o.run, q.Have[o.run.Origin]), emit)
		if err := g.Cut(entries); err != nil {
			return err
		}
		// Pause sends the remaining entries without the complete page that would move the vector.
		if err := g.Pause(); err != nil {
			return err
		}
	}
	return nil
}

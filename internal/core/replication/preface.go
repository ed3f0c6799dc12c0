package replication

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/commit"
)

// Some nodes must not merge the answer to a pull yet. Suppose that A deletes a key, all members
// acknowledge the tombstone, and A drops it. C then starts from a backup that still has the key.
// The answer to C's pull would move C's vector past the deletion without carrying it, and C would
// keep the key.
//
// So an answer can begin with a preface: registers from which a feature of the asking node sees
// that it must refuse the rest. In the example, that is the register in which A states which
// tombstones it has dropped. The asking node only examines a preface, and merges nothing of it.
// The same registers follow again in the order of their seqs.

// preface sends the registers that the features name, if the asking replica lacks them.
func (a *answer) preface(known []offer) error {
	for _, h := range a.s.hooks {
		if h.Preface == nil {
			continue
		}
		entries, err := h.Preface(&a.view.Queries, a.q.Have)
		if err != nil {
			return err
		}
		for _, e := range entries {
			o := e.Register.Origin
			i := slices.IndexFunc(known, func(k offer) bool { return k.run.Origin == o })
			if i < 0 || e.Seq() <= a.q.Have[o] {
				continue
			}
			page := a.s.pageOf(a.now, known[i].run, a.q.Have[o])
			page.Session = antientropy.PrefaceSession
			page.AfterSeq = page.FromSeq
			page.Entries = []crdt.Entry{e}
			if err := a.emit(&page); err != nil {
				return err
			}
		}
	}
	return nil
}

// askFeatures returns an error if a feature refuses a page. For a pushed page, the error is a
// GapError, so that this node pulls the changes later.
func (s *State) askFeatures(tx commit.Tx, p *antientropy.Page, pushed bool) error {
	for i := range s.hooks {
		admit := s.hooks[i].Admit
		if admit == nil {
			continue
		}
		err := admit(tx, p.Entries)
		if err != nil && pushed {
			return &antientropy.GapError{Origin: p.Run.Origin, Have: s.recv.Vector(p.Run.Origin).Seq, From: p.AfterSeq}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

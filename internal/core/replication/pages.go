package replication

import (
	"cmp"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/commit"
)

// This file cuts changes into pages. A page has its changes in the order of their seqs. The
// complete page of a session tells the receiver that it now has everything up to the end of the
// session's range. The stable time in that page tells the peers which idle rows they may delete;
// see ownrun.go.

func bySeq(a, b crdt.Entry) int { return cmp.Compare(a.Seq(), b.Seq()) }

// pageOf returns the head of the pages of a new session, which has the changes of a run after the
// seq from.
func (s *State) pageOf(now crdt.Instant, run crdt.Run, from uint64) antientropy.Page {
	return antientropy.Page{
		Cluster: s.opts.Cluster, From: s.self, Clock: s.node.Clock.Now(now.Wall), Run: run,
		Session: s.sessions.Add(1), FromSeq: from,
	}
}

func (s *State) pager(head antientropy.Page, emit func(*antientropy.Page) error) antientropy.Pager {
	return antientropy.Pager{Head: head, Rows: s.opts.PageRows, Bytes: s.opts.PageBytes, Emit: emit}
}

// ownPages cuts rows, which are all own changes since the last complete page, into a session.
// own.pushed is the seq at which that page ended, so there is no session if upto equals it.
func (s *State) ownPages(tx commit.Tx, rows []crdt.Entry, upto uint64) []*antientropy.Page {
	if upto == s.own.pushed {
		return nil
	}
	return s.sessionOf(tx, s.own.pushed, rows, upto)
}

// sessionOf cuts own rows with seqs after from into a session. The pages keep the list.
func (s *State) sessionOf(tx commit.Tx, from uint64, rows []crdt.Entry, upto uint64) []*antientropy.Page {
	var pages []*antientropy.Page
	g := s.pager(s.pageOf(tx.Now, s.runs.of(s.node.Run), from), func(p *antientropy.Page) error {
		keep := *p
		pages = append(pages, &keep)
		return nil
	})
	_ = g.Cut(rows) // the function above does not fail
	_ = g.Close(upto, s.own.stable)
	return pages
}

// IdlePage returns an empty page. It normally is complete: it tells the peers that this node has
// consumed nothing since the last page, and carries the stable time. While rows wait for the disk,
// the page is not complete. Peers then count this node as silent and predict its consumption.
func (s *State) IdlePage(now crdt.Instant) *antientropy.Page {
	defer s.node.Begin(now).End()
	page := s.pageOf(now, s.runs.of(s.node.Run), s.own.pushed)
	page.AfterSeq = s.own.pushed
	// own.seq is the last seq that this run has given out. If it is beyond own.pushed, a complete
	// page would wrongly tell the peers that they have all consumption.
	if s.own.seq == s.own.pushed {
		page.Upto = s.own.pushed
		page.Stable = s.own.stable
		page.Complete = true
	}
	return &page
}

package replication

import (
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
)

// Rows normally reach the peers with a flush. A node whose disk is full or stalled goes on
// admitting calls, so its peers must learn of them in another way. Suppose that A and B share a
// limit of 100 tokens, and A admits 60 while it cannot flush. If B did not learn of them, it could
// admit 100 instead of 40.
//
// So A publishes the rows of its buckets without a flush, and the next flush that the disk accepts
// writes them. The invariant is that a page moves the receiver's vector only if the receiver then
// has all changes up to that seq. Suppose that a stalled flush has a register with seq 11, and a
// row then gets seq 12. A sends the row in a partial page: B counts its tokens, but B's vector
// stays at 10. Once a complete page is possible again, A sends that row once more, under a new seq.
//
// Some changes are never published in this way:
//
//   - A register leaves the node only after its fsync.
//   - Usage rows and counters must stay together with their claims and expiries, which are
//     registers.
//   - A row under a reserve mark would count twice, because the next start charges the mark.
//     PublishAll makes an exception.
//
// Rows that were published before their agent was deleted are published again. The deletion is not
// on the disk either, and would be lost with this process.
//
// The file uses these terms:
//
//   - A run is one process of a node, and numbers its changes with seqs. A node's vector of a run
//     is the seq up to which it has all those changes.
//   - A row is the replicated record of what one run has consumed under a key.
//   - A page is one message with changes of one run. A session is a series of pages that cover a
//     range of seqs. The receiver moves its vector only at the complete page that ends a session.
//   - own.seq is the last seq that this run has assigned. own.pushed is the seq up to which it has
//     sent complete pages, and own.partial is the last seq in a partial page.
//   - A register is a replicated value of which the last write wins.
//   - A reserve mark is the stored amount up to which a bucket may admit calls without waiting for
//     the disk.

// Publication is what the peers have to learn while the disk accepts nothing.
type Publication struct {
	// Gen is the generation of the next flush. What waits for it, or for an earlier one, is
	// not on the disk.
	Gen   uint64
	Pages []*antientropy.Page

	Spent []bucket.Spent // the usage that the pages contain
}

// Publish takes the rows that changed since the last pages, without the disk. The caller
// calls it instead of a flush that the store would refuse, or repeatedly while the commit of
// a flush does not return, but never at the same time as BeginFlush or EndFlush.
func (s *State) Publish(now crdt.Instant) *Publication { return s.publish(now, false) }

// NoteLostPush makes a later publication repeat the rows of the earlier ones. A partial page moves
// no vector, so a peer that misses one sees no gap, and would lack the rows until its next
// periodic pull.
func (s *State) NoteLostPush() { s.pushLost.Store(true) }

// repeatPause is the minimum time between two such repetitions.
const repeatPause = int64(time.Second)

// publish is Publish. It leaves out the rows that have to wait for the disk. last is set if the
// process is about to end.
func (s *State) publish(now crdt.Instant, last bool) *Publication {
	tx := s.node.Begin(now)
	what := bucket.Publishing{Stamp: s.stamp(tx), Last: last}
	f, seq, silent := s.flushing, s.own.seq, what.Stamp.NoPeers || s.node.Store.Tainted()
	// A complete page says that the peers have everything up to its seq. That is untrue while a
	// flush waits for its fsync with unsent pages. It is also untrue if a failed flush may have
	// reached the disk, because no peer has received that flush. PushEarly is set if the waiting flush
	// has sent its pages before its fsync.
	what.Complete = (f == nil || f.PushEarly) && !s.own.uncertain
	repeat := now.Mono-s.repeated >= repeatPause && s.pushLost.Swap(false)
	if repeat {
		s.repeated = now.Mono
	}
	// Rows that went only into partial pages are sent again if these pages can cover them at last, if no
	// flush is under way that will send them, or if a push was lost.
	what.Again = what.Complete || f == nil || repeat
	p := &Publication{Gen: s.node.NextFlush()}
	if f == nil {
		// The caller answers what waits for generation p.Gen, so later changes need a later generation.
		// A dirty cell notes only whether its generation is odd or even. A step of 2 keeps that note
		// true, so the next flush still takes the cell.
		s.node.Advance(tx, 2)
	}
	tx.End()
	if silent {
		return p // a node that joins receives the rows later; after an incomplete change they may be wrong
	}

	if f != nil && !f.PushEarly && (!f.published || repeat) {
		f.published, what.Unsent = true, &f.Cells
	}
	var rows []crdt.Entry
	rows, p.Spent, seq = s.buckets.Flusher.Publish(now, seq, &what)

	tx = s.node.Begin(now)
	defer tx.End()
	s.own.seq = seq
	if what.Complete {
		p.Pages = s.completePages(tx, rows, what.Stamp.Time)
	} else if len(rows) > 0 {
		p.Pages, s.own.partial = s.partialPages(tx, s.own.pushed, rows), seq
	}
	s.own.unstored = s.own.unstored || len(rows) > 0
	return p
}

// completePages returns pages that move the peers' vectors to the last seq that this run has
// assigned.
func (s *State) completePages(tx commit.Tx, rows []crdt.Entry, rowTime int64) []*antientropy.Page {
	upto := s.own.seq
	if upto == s.own.pushed {
		return nil
	}
	s.setVector(s.node.Run, antientropy.Vector{Seq: upto, Stable: s.own.stable})
	pages, renumbered := s.ownPages(tx, rows, upto), s.own.partial > s.own.pushed
	s.own.pushed = upto
	s.own.written(upto, rowTime)
	if renumbered {
		// Some rows had a lower seq in a partial page, which a peer may have missed. If the first page
		// were complete by itself, it would cover that seq, although the row is only in a later page.
		return pages
	}
	// Each page becomes a session of its own. Otherwise, if a later page were lost and this
	// process then crashed, the peers would keep rows that no vector covers. This is safe
	// because a peer that has all earlier pushes lacks no older state of these rows. The answer to a
	// pull must not do it: its receiver may lack a row's change with seq 3, while the answer has that
	// row only under its latest seq 90. A first page up to seq 50 would claim the change without it.
	for i, page := range pages[:len(pages)-1] {
		page.Complete, page.Upto, page.Stable = true, page.LastSeq(), s.own.stable
		next := pages[i+1]
		next.Session, next.FromSeq = s.sessions.Add(1), page.Upto
	}
	return pages
}

// partialPages returns pages that carry rows without claiming that these are all. They move no
// vector, and the peers go on counting this node as silent.
func (s *State) partialPages(tx commit.Tx, from uint64, rows []crdt.Entry) []*antientropy.Page {
	pages := s.sessionOf(tx, from, rows, 0)
	last := pages[len(pages)-1]
	last.Complete = false
	last.Upto = 0
	last.Stable = 0
	return pages
}

// PublishAll is Publish for a process that ends. The pages have all published rows that are
// not on the disk, also those of earlier pages, which a peer may have missed. They include
// rows under a reserve mark, which would be lost if the process never starts again. If it does,
// it may charge them a second time, up to one step of the mark.
func (s *State) PublishAll(now crdt.Instant) []*antientropy.Page {
	s.publish(now, true)
	return s.unstoredPages(now, 0, true)
}

// sendUnstored answers a pull with the own rows that were published and are not on the disk
// yet. A peer that missed their pages, or joined since, cannot get them from the store.
func (s *State) sendUnstored(now crdt.Instant, q *antientropy.Pull, emit func(*antientropy.Page) error) error {
	if q.Run.Node == s.self {
		return nil
	}
	for _, page := range s.unstoredPages(now, q.Have[s.node.Run], false) {
		if err := emit(page); err != nil {
			return err
		}
	}
	return nil
}

// unstoredPages returns the own rows that were published and are not on the disk. The receiver
// must have everything that is on this disk, and all own rows up to the seq have.
func (s *State) unstoredPages(now crdt.Instant, have uint64, last bool) []*antientropy.Page {
	tx := s.node.Begin(now)
	from := max(s.durableVV[s.node.Run], have)
	upto := s.own.seq
	pushed := s.own.pushed
	missing := s.own.unstored && from < upto
	tx.End()
	if !missing {
		return nil
	}
	rows := s.buckets.Flusher.UnstoredRows(from, upto, pushed, last)
	tx = s.node.Begin(now)
	defer tx.End()
	hasAllRows := s.durableVV[s.node.Run] <= from // else a flush has ended meanwhile, and only the store has its rows
	switch {
	case s.node.Store.Tainted(): // a flush may have captured wrong rows
	case pushed == upto && hasAllRows:
		return s.sessionOf(tx, from, rows, upto)
	case len(rows) > 0:
		return s.partialPages(tx, from, rows)
	}
	return nil
}

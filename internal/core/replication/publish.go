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
// has all changes up to that seq. The state of the last flush decides which pages A may send:
//
//   - The flush is stalled, and keeps its pages until its fsync. Suppose that it has a register
//     with seq 11, and that a row then gets seq 12. A sends the row in a partial page: B counts its
//     tokens, but B's vector stays at 10. Once a complete page is possible again, A sends that row
//     once more, under a new seq. A row is a total, so B adds nothing twice.
//   - The flush is stalled, but has sent its pages already (PushEarly). B lacks no earlier seq, so
//     the pages are complete.
//   - The full disk has refused the flush. Its unsent changes get new seqs when they leave, so no
//     change has seq 11 any more. The pages are complete, and move B's vector to 12.
//   - The flush has failed in another way without sending its pages, and may be on the disk
//     (own.uncertain). After a restart, the register could exist under seq 11, and B would never
//     ask for it if its vector were 12. All further publications are partial.
//
// Some changes are never published. They get their seqs from a flush:
//
//   - A register leaves the node only after its fsync.
//   - The rows of counters and of billed usage belong to registers of the same flush, such as the
//     expiry of a counter.
//   - Some buckets must store a row before it leaves, above all those with a reserve mark. After a
//     crash, the node charges the part of the reserve mark that its stored row lacks. With a mark
//     of 15 and a stored row of 5, it charges 10. If the peers had the row with 12, they would
//     count 22. PublishAll makes an exception.
//
// These details matter below:
//
//   - A partial page carries rows, but its session has no complete page, so the receiver's vector
//     does not move.
//   - own.seq is the last seq that this run has assigned. own.pushed is the seq up to which it has
//     sent complete pages, and own.partial is the last seq in a partial page. own.unstored says
//     that peers may have rows that this disk lacks.
//   - The stable time (own.stable) accompanies the vector in a complete page. Publishing does not
//     move it; see ownrun.go.

// Publication is what the peers have to learn while the disk accepts nothing.
type Publication struct {
	// Gen is the number, or generation, of the next flush. The caller may return an error to the
	// calls that wait for that flush or an earlier one, because their changes are not on the disk.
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

// publish is Publish. last is set if the process is about to end; see PublishAll.
func (s *State) publish(now crdt.Instant, last bool) *Publication {
	tx := s.node.Begin(now)
	what := bucket.Publishing{Stamp: s.stamp(tx), Last: last}
	// f is the stalled flush, or nil if no flush is under way.
	f, seq, silent := s.flushing, s.own.seq, what.Stamp.NoPeers || s.node.Store.Tainted()
	// These are the cases at the top of the file: pages are complete unless some seq belongs to an
	// unsent change that is on the disk, or may get there.
	what.Complete = (f == nil || f.PushEarly) && !s.own.uncertain
	repeat := now.Mono-s.repeated >= repeatPause && s.pushLost.Swap(false)
	if repeat {
		s.repeated = now.Mono
	}
	// Again adds the rows that no complete page has had: those of partial pages, and the unsent
	// ones of a failed flush. They get new seqs. Complete pages need them for the invariant.
	// Partial pages take them only to inform the peers: if no flush is under way that could send
	// them, or if a push was lost.
	what.Again = what.Complete || f == nil || repeat
	p := &Publication{Gen: s.node.NextFlush()}
	if f == nil {
		// The caller is about to fail generation p.Gen. No flush has begun that would raise the
		// generation, so later calls would get that error without a new attempt to write. The step
		// is 2 because a changed bucket notes only whether its generation is odd or even. That note
		// stays true, so the next flush still takes the bucket.
		s.node.Advance(tx, 2)
	}
	tx.End()
	// Without peers, nobody needs pages: a node that joins later pulls the rows. A tainted store
	// means that an update of the rows in memory has broken off, so they may be wrong.
	if silent {
		return p
	}

	// The stalled flush holds back rows of calls that this node has admitted already. Unsent adds
	// these rows under the seqs that the flush has given them, once, and again after a lost push.
	// Complete is false in this case, so they move no vector.
	if f != nil && !f.PushEarly && (!f.published || repeat) {
		f.published, what.Unsent = true, &f.Cells
	}
	// Flusher.Publish takes the changed rows, and those of Again and Unsent, except the rows that
	// must wait for the disk. New seqs begin at seq + 1, and the last result is the last of them.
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

// completePages returns pages that move the peers' vectors from own.pushed to own.seq. rows must
// have every change that has a seq in that range. rowTime is the time that the rows carry.
func (s *State) completePages(tx commit.Tx, rows []crdt.Entry, rowTime int64) []*antientropy.Page {
	upto := s.own.seq
	if upto == s.own.pushed {
		return nil
	}
	s.setVector(s.node.Run, antientropy.Vector{Seq: upto, Stable: s.own.stable})
	pages, renumbered := s.ownPages(tx, rows, upto), s.own.partial > s.own.pushed
	s.own.pushed = upto
	// Published rows count like those of a flush: written holds the stable time back until all
	// members have acknowledged them, so that no node deletes a row that a member lacks.
	s.own.written(upto, rowTime)
	if renumbered {
		// The pages stay one session. Suppose that B has missed the partial page in which a row had
		// seq 12, and that the row is in the second of these pages, with seq 20. If the first page
		// were complete up to seq 15, B's vector would cover change 12 without that row.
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
	// sessionOf ends with a complete page. Remove that end, with the seq and the stable time that
	// it would give the receiver's vector.
	pages := s.sessionOf(tx, from, rows, 0)
	last := pages[len(pages)-1]
	last.Complete = false
	last.Upto = 0
	last.Stable = 0
	return pages
}

// PublishAll is Publish for a process that ends. The pages have all published rows that are not on
// the disk, also those of earlier pages, which a peer may have missed. They include rows under a
// reserve mark, which would be lost if the node never started again. If it does start, it charges
// the mark, and the unstored part of such a row counts twice: 7 tokens in the example above.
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

// unstoredPages returns the own rows that were published and are not on the disk, as far as their
// seqs are beyond have. The session begins after have, or after the last stored seq if that is
// later. A receiver whose vector ends before that point refuses the session. last is as in publish.
//
// The pages include the rows of an agent that was deleted since. Suppose that B has missed the page
// with such a row, and that this process ends before it has stored the deletion. If the pages left
// the row out, B's vector would cover it, and B would have neither the row nor the deletion.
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
	// The session is complete only if complete pages have covered all its seqs before (pushed ==
	// upto), and rows has all changes of that range. Otherwise, the rows only inform the receiver.
	switch {
	case s.node.Store.Tainted(): // the rows may be wrong, so send none
	case pushed == upto && hasAllRows:
		return s.sessionOf(tx, from, rows, upto)
	case len(rows) > 0:
		return s.partialPages(tx, from, rows)
	}
	return nil
}

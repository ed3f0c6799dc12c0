package replication

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
)

// Rows normally reach the peers with the next flush. Close to a limit, that delay causes
// overshoot: if 10 tokens are left and A admits them, B can admit the same 10 until A's row
// arrives. So this node pushes the rows of such buckets at once, and leaves it to the next flush
// to write them.
//
// The invariant is that a row never leaves before a register to which it belongs; see
// mayPublishAlone.

// PublishUrgent takes the rows of buckets that are close to their limits, without the disk. If the
// rows must not leave without a flush, it takes none and reports needsFlush. The caller must not
// call it at the same time as BeginFlush, EndFlush or Publish.
//
// The pages are complete sessions, although other buckets may have unsent consumption: that
// consumption has no seq yet.
func (s *State) PublishUrgent(now crdt.Instant) (p Publication, needsFlush bool) {
	s.node.Exclusively(now, func(tx commit.Tx) {
		urgent, rowsNeedFlush := s.buckets.Flusher.Urgency(tx)
		if !urgent {
			return
		}
		needsFlush = rowsNeedFlush || !s.mayPublishAlone(tx)
		if needsFlush {
			return
		}
		stamp := s.stamp(tx)
		var rows []crdt.Entry
		rows, p.Spent, s.own.seq = s.buckets.Flusher.PublishUrgent(tx, stamp, s.own.seq)
		p.Pages = s.completePages(tx, rows, stamp.Time)
		s.own.unstored = s.own.unstored || len(rows) > 0
	})
	return p, needsFlush
}

// mayPublishAlone reports whether rows can leave before the other changes of this node. A row can
// belong to a register, such as a hold or the claim of an idempotency key. If a crash lost that
// register while the peers have the row, a repeated call would count twice.
func (s *State) mayPublishAlone(tx commit.Tx) bool {
	// The pages claim that the peers have every change of this process up to their sequence number
	// (seq). That is untrue if some seq was not pushed yet, if a flush holds its pages back until
	// its fsync, or if a failed flush that no peer has may be on the disk (uncertain). syncFirst
	// means that a row follows from a peer's register, and would be changed again after a crash.
	// After an error of the store, the rows may be wrong.
	earlierPagesWait := s.own.seq != s.own.pushed || s.flushing != nil && !s.flushing.PushEarly
	if earlierPagesWait || s.own.uncertain || s.syncFirst || len(s.peers) == 0 || s.node.Store.Err() != nil {
		return false
	}
	if s.regs.HasOwnPending(tx) {
		return false
	}
	return !slices.ContainsFunc(s.hooks, func(h Hooks) bool { return h.Pending != nil && h.Pending(tx) })
}

package replication

import (
	"cmp"
	"math"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/storage"
)

// A pull cannot bring rows that the peer has collected, because only the peer's totals still
// contain them. A node that has missed such rows must notice that, or its totals stay too low.
//
// So each store keeps a receipt for each run. Its field Dropped is the greatest seq of a row that
// the store has dropped. The invariant is that a vector never passes a row that its node lacks: a
// peer does not move the asking node's vector of a run if it has dropped rows beyond that vector.
//
// Suppose that B has A's changes up to seq 100, and has dropped rows up to seq 90. C starts from a
// backup that ends at seq 40, and pulls from B. If B sent the rows that it still has, C's vector
// would move to 100, and would hide that C lacks the dropped rows. Instead, B leaves the run out,
// and C's vector stays at 40. Package repair then finds from the receipts that C is too old, and
// has C rebuild its store.
//
// When a run has ended and all its rows are dropped, a node deletes the run's vector, and much
// later its description, which names its node and its start. The receipt replaces both:
//
//   - It keeps the last value of the vector as Have, so that package repair can still tell how much
//     of the run the totals contain. Closed states that Have is known, even if it is 0.
//   - It shows that this node has had the run, so that late rows do not count a second time; see
//     forgotRun.
//
// Releases of clawd up to 0.6.0 kept no receipts. A run that started before State.receiptsSince may
// therefore have lost its vector and its description without one; see legacy.go.

// beginReceipts adds to the first batch of a process the time since which the store has kept
// receipts.
func (s *State) beginReceipts(tx commit.Tx, b *storage.Batch) (err error) {
	s.receiptsSince, err = ReceiptsSince(s.node.Store.Queries, tx.Now)
	b.PutReceiptsSince(s.receiptsSince, s.node.Run)
	return err
}

// receipt reads the stored receipt of a run.
func (s *State) receipt(o crdt.Origin) (r storage.Receipt, found bool) {
	r, found, err := s.node.Store.Receipt(o)
	if err != nil {
		s.node.Store.Halt(err)
	}
	return r, found
}

// editReceipt returns the receipt of a run as the next flush will write it. Only a flush calls it.
func (s *State) editReceipt(o crdt.Origin) *storage.Receipt {
	if s.receipts[o] == nil {
		stored, _ := s.receipt(o)
		s.receipts[o] = &stored
	}
	return s.receipts[o]
}

// closeReceipt copies the vector of a run into its receipt, before a flush deletes that vector.
// There are three cases:
//
//   - The vector is 100. Have becomes 100, and is known.
//   - There is no vector, and the run started at receiptsSince or later. The store never had a
//     change of the run, so Have is known to be 0.
//   - There is no vector, and the run is older. A release without receipts may have deleted the
//     vector, so Have is unknown. Dropped is then estimated by Final, the greatest seq of the run
//     that its description records. If Final is 100, a peer with the vector 90 counts as lacking
//     dropped rows.
//
// A run can get here again, if a peer has sent one of its registers since. Its vector is gone by
// then, so Have and Closed keep their earlier values.
func (s *State) closeReceipt(_ commit.Tx, run crdt.Run) {
	r := s.editReceipt(run.Origin)
	r.Node = run.Node
	r.Started = run.Started
	r.Have = max(r.Have, s.recv.Vector(run.Origin).Seq)
	r.Closed = r.Closed || r.Have > 0 || run.Started.WallMS() >= s.receiptsSince
	if !r.Closed {
		r.Dropped = max(r.Dropped, run.Final)
	}
}

// writeReceipts adds the changed receipts to a flush whose cells are in its batch already. Dropped
// thus reaches the disk no later than the deletion of the rows.
func (s *State) writeReceipts(f *Flush) {
	dropped := s.buckets.Cells.TakeDropped()
	for _, o := range sortedKeys(dropped) {
		r := s.editReceipt(o)
		r.Dropped = max(r.Dropped, dropped[o])
	}
	for _, o := range sortedKeys(s.receipts) {
		f.Batch.PutReceipt(o, *s.receipts[o])
	}
}

// hasDroppedMore reports whether this node has dropped rows of a run that the asking node lacks. In
// the example, 40 is less than 90. The vector and the receipt come from the same view, or snapshot,
// of the store as the rows of the answer.
func (a *answer) hasDroppedMore(o *offer) (bool, error) {
	have := a.q.Have[o.run.Origin]
	// The answer will not move the asking node's vector.
	if have >= a.vectors[o.run.Origin].Seq {
		return false, nil
	}
	r, _, err := a.view.Receipt(o.run.Origin)
	return have < r.Dropped, err
}

// ReadVersion returns the vectors of a store. A collected run has math.MaxUint64, because the store
// accepts no further row of it.
func ReadVersion(disk storage.Queries) (crdt.VersionVector, error) {
	vectors, errVectors := disk.Vectors()
	collected, errCollected := disk.Collected()
	version := make(crdt.VersionVector, len(vectors))
	for o, v := range vectors {
		if v.Seq > 0 {
			version[o] = v.Seq
		}
	}
	for o := range collected {
		version[o] = math.MaxUint64
	}
	return version, cmp.Or(errVectors, errCollected)
}

// forgetBefore returns the time, in unix ms, before which a run must have ended for this node to
// delete its description.
//
// The members may wait for ForgetAfter, 30 days by default, before they collect the rows of an
// ended run; see runDue. Twice that time leaves the description in place for as long again. Proven
// is the wall time without its recent jumps, so that a wrong clock does not cause a deletion.
func (s *State) forgetBefore(now crdt.Instant) int64 {
	return now.Proven() - 2*s.opts.ForgetAfter.Milliseconds()
}

// peerMayHave reports whether a live member may not have collected a run yet, so that this node
// must keep the run's description. After a long pause, a run can be old enough to forget as soon as
// it is collected. A member that collects it a moment later could then seem too old to package
// repair, although it has all rows.
//
// A member names a run in its acknowledgements until it has collected the run. Acknowledgements are
// kept in memory only, so for MessageLife after a start, any member may still have the run.
func (s *State) peerMayHave(tx commit.Tx, o crdt.Origin) bool {
	starting := tx.Now.Mono-s.startMono < s.opts.MessageLife.Nanoseconds()
	return slices.ContainsFunc(s.otherMembers(), func(n crdt.NodeID) bool {
		return starting || s.peers[n].state == PeerAlive && s.acks.Of(n, o) > 0
	})
}

// forgotRun reports whether a run is unknown because this node has collected it long ago. Its rows
// would then count a second time. A receipt without a description proves that. forgotWithoutReceipt
// estimates it from the age of the run, for the time before receiptsSince.
func (s *State) forgotRun(tx commit.Tx, run crdt.Run) bool {
	if s.runs.all[run.Origin] != nil {
		return false
	}
	if _, found := s.receipt(run.Origin); found {
		return true
	}
	return s.forgotWithoutReceipt(tx, run)
}

package replication

import (
	"cmp"
	"math"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/storage"
)

// A pull cannot bring rows that the peer has collected. So each store keeps receipts of what its
// totals contain, and package repair compares them. A vector must stay true for that: a node gets
// nothing of a run from a peer that has dropped rows which the node lacks.

// beginReceipts adds to the first batch of a process since when the store has kept receipts.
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

// closeReceipt precedes the deletion of a run's vector. An earlier release may have deleted it
// already; how much the store has of that run is then unknown.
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

// writeReceipts adds the changed receipts to a flush whose cells are captured.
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

// hasDroppedMore reports whether the view lacks rows of a run that the asking replica needs.
func (a *answer) hasDroppedMore(o *offer) (bool, error) {
	have := a.q.Have[o.run.Origin]
	if have >= a.vectors[o.run.Origin].Seq {
		return false, nil
	}
	r, _, err := a.view.Receipt(o.run.Origin)
	return have < r.Dropped, err
}

// ReadVersion returns the version of a store, with the greatest seq for each collected run.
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
func (s *State) forgetBefore(now crdt.Instant) int64 {
	return now.Proven() - 2*s.opts.ForgetAfter.Milliseconds()
}

// peerMayHave reports whether a live member may not have collected a run yet. After a long pause, a
// run can be old enough to forget as soon as it is collected, and that member would seem too old.
func (s *State) peerMayHave(tx commit.Tx, o crdt.Origin) bool {
	starting := tx.Now.Mono-s.startMono < s.opts.MessageLife.Nanoseconds()
	return slices.ContainsFunc(s.otherMembers(), func(n crdt.NodeID) bool {
		return starting || s.peers[n].state == PeerAlive && s.acks.Of(n, o) > 0
	})
}

// forgotRun reports whether a run is unknown because this node has collected it long ago. Its rows
// would then count a second time.
func (s *State) forgotRun(tx commit.Tx, run crdt.Run) bool {
	if s.runs.all[run.Origin] != nil {
		return false
	}
	if _, found := s.receipt(run.Origin); found {
		return true
	}
	return s.forgotWithoutReceipt(tx, run)
}

package replication

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/storage"
)

// Releases up to 0.6.0 kept no receipts. This file tells what a store of such a release has
// collected.

// ReceiptsSince returns the time, in unix ms, before which the runs of a store may lack receipts.
//
// The stored time is not valid if a release without receipts has used the store last. Any run that
// the store knows may then lack one, so the time moves to the present, and past the start of each
// of these runs. now.Proven is the wall time without its recent jumps.
func ReceiptsSince(disk storage.Queries, now crdt.Instant) (int64, error) {
	since, valid, err := disk.ReceiptsSince()
	if valid || err != nil {
		return since, err
	}
	runs, err := disk.Runs()
	for _, run := range runs {
		since = max(since, now.Proven(), run.Started.WallMS()+1)
	}
	return since, err
}

// forgotWithoutReceipt reports whether such a release has collected a run and forgotten it. It has
// done so if it has long known that the run has ended.
//
// Only the totals of a collected run remain, so its rows would count twice if they arrived again. A
// receipt is the record that proves a collection. A node forgets a collected run twice ForgetAfter
// after the run's end. So the run must have ended that long before the first receipt: its node had
// left by then, or a later run of the node had begun. This node must also have known of that end
// for long, which means from its disk at the start or for ForgetAfter. Otherwise, the run may just
// be new to it.
func (s *State) forgotWithoutReceipt(tx commit.Tx, run crdt.Run) bool {
	horizon := s.receiptsSince - 2*s.opts.ForgetAfter.Milliseconds()
	if run.Started.WallMS() >= horizon {
		return false
	}
	longKnown := func(learned int64) bool {
		return learned == s.startMono || tx.Now.Mono-learned >= s.opts.ForgetAfter.Nanoseconds()
	}
	if s.former.has(run.Node) && s.former.since(run.Node) < horizon && longKnown(s.former.learned[run.Node]) {
		return true
	}
	for _, later := range s.runs.all {
		isSuccessor := later.Node == run.Node && startedAfter(later.Run, run)
		if isSuccessor && later.Started.WallMS() < horizon && longKnown(later.learned) {
			return true
		}
	}
	return false
}

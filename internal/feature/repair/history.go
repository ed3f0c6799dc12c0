package repair

import (
	"cmp"
	"maps"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/storage"
)

// History is what a store has of each run.
type History = antientropy.History

type run = antientropy.RunHistory

// maxForgotten bounds the forgotten runs of a history, so that it fits into a message.
const maxForgotten = 10_000

// HistoryOf returns the history of a replica's disk.
func HistoryOf(r *replica.Replica, now crdt.Instant) (*History, error) {
	view, err := r.Peers.View()
	if err != nil {
		return nil, err
	}
	defer view.Release()
	return ReadHistory(view.Queries, r.Node.ID, now)
}

// ReadHistory returns the history of a store that does not change meanwhile.
func ReadHistory(disk storage.Queries, self crdt.NodeID, now crdt.Instant) (*History, error) {
	runs, errRuns := disk.Runs()
	vectors, errVectors := disk.Vectors()
	collected, errCollected := disk.Collected()
	receipts, errReceipts := disk.Receipts()
	since, errSince := replication.ReceiptsSince(disk, now)
	ended, errEnded := keyvalue.EndedTombstones(disk)
	if err := cmp.Or(errRuns, errVectors, errCollected, errReceipts, errSince, errEnded); err != nil {
		return nil, err
	}
	h := &History{From: self, WithReceipts: true, Since: since, Ended: ended}
	for _, o := range slices.Sorted(maps.Keys(runs)) {
		_, isCollected := collected[o]
		r := run{Run: runs[o], Vector: antientropy.Vector(vectors[o]), Collected: isCollected}
		h.Runs = append(h.Runs, withReceipt(r, receipts[o], h.Since))
		delete(receipts, o)
	}
	addForgotten(h, receipts)

	prefix := crdt.RegisterKey{Space: crdt.SpaceMember}.Encode()
	return h, disk.PeekRegisters(prefix, "", func(key string, reg crdt.Register) bool {
		if n, err := crdt.ParseNodeID(key[len(prefix):]); err == nil && !reg.Deleted {
			h.Former = append(h.Former, n)
		}
		return true
	})
}

// IsEmpty reports whether a store has no data. A store without vectors can still have totals.
func IsEmpty(h *History) bool {
	return !slices.ContainsFunc(h.Runs, func(r run) bool { return r.Vector != antientropy.Vector{} })
}

// withReceipt completes a run. All rows of a collected run count as dropped.
func withReceipt(r run, receipt storage.Receipt, since int64) run {
	r.Dropped = min(receipt.Dropped, r.Seq)
	if !r.Collected {
		return r
	}
	r.Seq = max(r.Seq, receipt.Have)
	r.Estimated = r.Seq == 0 && !receipt.Closed && r.Started.WallMS() < since
	if r.Estimated {
		r.Seq = max(r.Final, receipt.Dropped)
	}
	r.Dropped = r.Seq
	return r
}

// addForgotten adds the newest runs of which only a receipt is left. Older ones count as if an
// earlier release had forgotten them.
func addForgotten(h *History, receipts map[crdt.Origin]storage.Receipt) {
	newestFirst := func(a, b crdt.Origin) int {
		return cmp.Or(cmp.Compare(receipts[b].Started, receipts[a].Started), cmp.Compare(a, b))
	}
	for i, o := range slices.SortedFunc(maps.Keys(receipts), newestFirst) {
		receipt := receipts[o]
		if i == maxForgotten {
			h.Since = max(h.Since, receipt.Started.WallMS()+2*runMemory)
			return
		}
		r := run{Run: crdt.Run{Origin: o, Node: receipt.Node, Started: receipt.Started}, Collected: true, Forgotten: true}
		h.Runs = append(h.Runs, withReceipt(r, receipt, h.Since))
	}
}

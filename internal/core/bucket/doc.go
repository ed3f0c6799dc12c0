// Package bucket owns the cells of a node: the buckets of agents and of limits, and the counters
// that features own. Memory has the present state, and the store has the state of the last flush.
//
// Each part calls only the parts above it in this list:
//
//	Cells       shards, dirty lists, own rows        cells.go, shard.go, rows.go, deferred.go
//	binder      the limit of one cell; its record    binder.go, record.go, runstate.go, key.go
//	editor      loads and captures a cell            edit.go, capture.go, inline.go
//	Counters    cells that only count                counter.go
//	Flusher     flushes, and rows for peers          flush.go, urgent.go
//	Handover    rights when the members change       handover.go, handoverrates.go, partlyfilled.go
//	Collector   deletion and eviction                collect.go, eviction.go
//	Gauges      edge nodes                           gauge.go, follow.go
//	Table       decisions and their bookkeeping      all other files; begin with consume.go
//
// The editor is the only way to get a cell for a change. A method whose name ends in Locked needs
// the lock of the cell's shard. A decision does not take the state lock.
//
// The exported methods are safe for concurrent use, except that there is one flush at a time. A
// change is durable after the commit.Wait that the call returns, or else with the next flush.
//
// # Terms
//
// Beside the terms of docs/internals/glossary.md, the package uses these:
//
//   - A shard is a group of cells with one lock. To bind a cell is to look up its limit in the
//     present policies.
//   - A debit is the amount that a request takes from one of its limits, with the result of its
//     check. An effect is the amount that a call has taken from one bucket, together with the key
//     of that bucket, so that it can be corrected later.
//   - The own row of a cell belongs to this run. A slot of the cell holds the row of another run.
//   - Pending amounts are what this run has consumed or refunded since it last updated its row. A
//     flush does that when it captures the cell, which means that it copies the cell for the disk.
//   - The total of a cell is the sum of all rows that it has ever had, plus the pending amounts.
//   - A cell is dirty if the next flush must write it, and clean if no flush needs to. It is
//     deferred if it has only new rows of peers, which wait in memory for a full flush; see
//     deferred.go.
//   - A cell is void if its agent or counter was deleted, and present if its bucket has been set
//     up.
//   - A policy is CountsOnly if its cell keeps no level. That is so for a budget, for a limit of
//     concurrency, for a bucket that limits nothing, and for a strict limit, whose level is the
//     rights.
//   - An annex is a further record on disk for the rows of ended runs, so that a change of the cell
//     does not rewrite them; see record.go.
package bucket

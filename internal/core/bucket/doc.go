// Package bucket owns the cells of a node. A cell is the state of one key: the bucket of an agent
// or of a limit, or a counter that a feature owns. Memory has the present state, and the store has
// the state of the last flush.
//
// Each part calls only the parts above it in this list:
//
//	Cells       shards, dirty lists, own rows        cells.go, shard.go, rows.go, deferred.go
//	binder      the limit of one cell; its record    binder.go, record.go, key.go
//	editor      loads and captures a cell            edit.go, capture.go, inline.go
//	Counters    cells that only count                counter.go
//	Flusher     flushes, and rows for peers          flush.go, urgent.go
//	Collector   deletion and eviction                collect.go, eviction.go
//	Gauges      edge nodes                           gauge.go, follow.go
//	Handover    rights when the members change       handover.go, handoverrates.go
//	Table       decisions and their bookkeeping      all other files; begin with consume.go
//
// The editor is the only way to get a cell for a change. A method whose name ends in Locked needs
// the lock of the cell's shard. A decision does not take the state lock.
//
// The exported methods are safe for concurrent use, except that there is one flush at a time. A
// change is durable after the commit.Wait that the call returns, or else with the next flush.
package bucket

// Package bucket owns the cells of a node: it decides requests, counts, gives flushes their rows, and joins the rows of peers.
//
// A cell is the state of one key: the bucket of an agent or of a limit, or a counter that a feature owns ([Counters]). Memory has
// the present state, and the store that of the last flush. Cells and their shards are private, and edit.go has the only way to get
// a cell for a change.
//
//	consume.go, limits.go, debit.go, batch.go, answer.go   decisions
//	budgets.go, topups.go, warnings.go                     lists, top-ups and warnings of budgets
//	strict*.go, transfer.go, questions.go                  strict limits, and rights from other nodes
//	adaptive.go, pooltransfer.go                           adaptive rates and pools
//	effects.go, counter.go                                 changes without a decision
//	capture.go, flush.go, record.go, reserve.go            what reaches the disk
//	urgent.go                                              rows that leave before the next flush
//	join.go, collect.go, eviction.go                       rows of peers, and what leaves
//
// A method whose name ends in Locked needs the lock of the cell's shard. A decision does not take the state lock.
//
// The exported methods are safe for concurrent use, except that there is one flush at a time. A change is durable after the
// commit.Wait that the call returns; without one, it is durable with the next flush.
package bucket

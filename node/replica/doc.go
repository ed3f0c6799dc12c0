// Package replica is the state machine of one clawd node: it decides requests, flushes changes,
// merges rows of peers, collects what no node needs, and follows runs, registers and members.
//
// It starts no goroutine, reads no clock and opens no socket. Every call receives the present as
// an [Instant]. Package node drives it with real time and HTTP, the simulator with virtual time;
// both wait, send and commit.
//
// # State
//
// Memory has the present state, and the store that of the last flush. Each key (a bucket of an
// agent, a counter of the key-value store, a sum of usage) is a cell in one of the shards. A flush
// captures everything that changed since the one before it in one atomic batch.
//
// Rows from peers may be deferred for a short time, until a full flush writes them with the
// version vectors that cover them. So a crash loses rows and vectors together. A replica
// acknowledges only the vectors of its last completed flush.
//
// # Parts
//
// Replica consists of types with one job each. A type reaches only those that it names in its
// fields, and none of them reaches Replica:
//
//	cellTable         the cells: memory, disk and what a flush captures  shard.go, cell.go, capture.go, eviction.go
//	limiter           decisions about requests, on top of the cells      consume.go, limits.go, debit.go, batch.go
//	registerStore     the replicated registers                           registers.go, registerbuffer.go
//	configuration     policies, pools and settings                       policies.go, adaptive.go
//	keyValues         the key-value store: registers and counters        kv.go, kvlist.go, expiry.go
//	holdBook          holds, and the registers with their parts          openhold.go, hold.go, holdsegments.go
//	replication       members, their runs, and who has which changes     replication.go, runs.go, peers.go, ownrun.go
//	claimBook         who was first with an event ID or idempotency key  claims.go
//	idempotentCalls   calls with an idempotency key                      idempotency.go
//	billing           usage events, prices, corrections, statements      usage*.go, prices.go, corrections.go, rerating.go
//	rightsKeeper      this node's part of the strict limits              rights.go, strictgive.go
//	garbageCollector  deletes old rows, runs and registers               collect.go, runcollect.go, registerwalk.go
//
// Replica itself has what concerns several of them: flushes (flush.go, publish.go) and the
// exchange with peers (merge.go, pull.go, consistency.go).
//
// # Locks
//
// flush gate > merge > shards of agents in ascending order > shards of groups in ascending order >
// registers. The merge lock makes pages atomic with respect to a flush. If a cell is about to
// change while a flush has yet to capture it, the call that changes it captures it first. So a
// flush has the state of one instant, and no request waits for all of it.
//
// Every exported method is safe for concurrent use, except that there must be one flush at a time:
// BeginFlush, Commit by the caller, EndFlush.
package replica

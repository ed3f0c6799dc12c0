// Package node is one clawd process. It assembles the parts of a node, starts them in the order in
// which they need each other, and stops them in reverse order. cmd/clawd calls [Run], and
// examples/embed shows a program that embeds a node.
//
// The parts are packages of their own:
//
//   - api reads the calls of clients, and internal/service answers them.
//   - internal/feature/replica has the replicated state, in which internal/core/bucket is the limiter.
//   - Under internal/cluster, membership finds the other nodes, peering exchanges data with them,
//     flush writes to the disk, and rebuild replaces a damaged store.
//   - Under internal/service, edgenode and edgehome are the two ends of an edge node's link, and
//     backup and restore write and read backups.
//
// Concurrency: a Node is safe for concurrent use between Open and Close. Each goroutine belongs
// to the task group of the node, for which Close waits.
//
// Durability: a write that promises durability (registers, the `reserve` and `sync` policies)
// returns after the fsync of the flush that contains it. Everything else is durable one
// FlushInterval later, see Options.FlushInterval.
package node

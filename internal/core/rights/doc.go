// Package rights divides strict limits among the nodes of a cluster, so that they are never
// exceeded.
//
// A node admits a request only with rights: tokens that it may spend without asking another node.
// Each node has a part of every strict limit. A node that needs more asks the others, which give
// tokens from their own part. No node can take tokens from another one, and there is no home node.
//
//   - [Rosters] is the protocol by which the nodes agree on who has a part. [Shares] is its
//     result.
//   - [Bucket] has the rights to a refilling limit.
//   - [Allowance] has the rights to the budget of one period, or to the [Places] of a limit of
//     concurrency.
//   - [Handover] hands the budgets of one node to another node.
//
// A roster is a numbered list of the nodes that have equal parts. If it lists A, B and C, each has
// 200 of a limit of 600. A node's horizon is a time that it has published. The node uses no budget
// period that begins then or later, so that a new roster can divide those periods.
//
// # Guarantee
//
// All nodes together admit at most capacity + refill × time of a refilling limit, and at most the
// budget in each period. This holds while messages are lost, repeated, delayed and reordered,
// while nodes crash, are suspended or cut off, while wall clocks jump, and while members change.
// It needs what the caller promises:
//
//   - The state that a call returns is on disk before a message that depends on it leaves the
//     node.
//   - A node whose disk was copied or restored from a backup calls [Rosters.Suspend].
//   - A node that is passed to [Rosters.SetMembers] as gone never admits a request again.
//   - The last horizon of such a node is not later than wall + margin in [Rosters.Next].
//
// The package does not use the wall clock, except to choose the periods that a roster applies to.
// Monotonic clocks may stop, but must not run fast.
//
// The package only computes: it has no goroutines, locks, clocks, files or sockets. Nothing here
// is safe for concurrent use, except [Shares], which never changes.
package rights

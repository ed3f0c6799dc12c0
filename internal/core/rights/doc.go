// Package rights divides strict limits among the nodes of a cluster, so that they are never
// exceeded.
//
// A node admits a request only with rights. Each node has a part of every strict limit. A node that
// needs more asks the others, which give tokens from their own part. No node can take tokens from
// another one, and there is no home node.
//
//   - [Rosters] is the protocol by which the nodes agree on who has a part. [Shares] is its
//     result.
//   - [Bucket] has the rights to a refilling limit.
//   - [Allowance] has the rights to the budget of one period, or to the [Places] of a limit of
//     concurrency.
//   - [Handover] hands the budgets of one node to another node.
//
// # Terms
//
// Beside the terms of docs/internals/glossary.md, the package uses these:
//
//   - A declaration is what one node publishes about its rosters and its parts.
//   - A roster is agreed once no node uses an earlier one. The rosters in use of a node are the
//     last one that it knows as agreed, if there is any, and all later ones, which are pending.
//   - A roster divides the budgets of the periods that begin at or after its From. Its age is the
//     time for which the node has run with its part in it.
//   - A node's horizon is a time that it has published. The node uses no budget period that begins
//     then or later, so that a new roster can divide those periods.
//   - An entitlement is a node's part of the budgets of certain periods. A node has it from a
//     roster, or from another node; see handover.go.
//   - A node's term is a number that rises when the node hands over its entitlements in order to
//     stop.
//   - A node is outside if its last agreed roster does not list it. It is stopped if its process
//     has shut down cleanly, and gone if it has left the cluster for good, or was forgotten.
//   - A node is closed, or suspended, if it has lost its rights: its disk was copied or restored,
//     or the node is gone.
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

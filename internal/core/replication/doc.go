// Package replication moves the changes of a node to its disk and to its peers: it flushes, merges
// pages, answers pulls, follows runs and members, and collects what no member needs. It knows
// cells and registers, and calls features only through [Hooks].
//
// # Terms
//
// Beside the terms of docs/internals/glossary.md, the package uses these:
//
//   - The stages of a run are, in this order: live, sealed, collected by a peer, collected, and
//     purged. A node collects a sealed run when all members have its rows, and refuses those rows
//     from then on. The run is purged when no row or register of it is left.
//   - A receipt records up to which seq this node has deleted rows of a run; see receipts.go.
//   - To publish rows is to send them to the peers outside a flush; see publish.go.
//   - A donor is the node from whose snapshot a store was copied.
//
// # Guarantees
//
// A flush writes everything that changed since the previous flush in one atomic batch. A crash
// loses rows only together with the vectors that cover them, and a node acknowledges only the
// vectors of its last completed flush.
//
// The exported methods are safe for concurrent use, except that there is one collection and one
// flush at a time: BeginFlush, the commit by the caller, EndFlush.
package replication

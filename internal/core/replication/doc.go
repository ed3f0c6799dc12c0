// Package replication moves the changes of a node to its disk and to its peers: it flushes, merges
// pages, answers pulls, follows runs and members, and collects what no member needs. It knows
// cells and registers, and calls features only through [Hooks].
//
// # Terms
//
//   - A run is one process of a node, from its start to its exit. It numbers its changes with
//     consecutive sequence numbers (seqs). A run is sealed when it is known to have ended.
//   - A row is one run's entry in a counter. A cell has all rows of one key, and their total.
//   - A register is a value of which the last write wins.
//   - The vector of a run is the seq up to which this node has all changes of that run. A version,
//     or version vector, has such a seq for each run.
//   - A page is one message with changes of one run. A session is a series of pages, of which only
//     the last moves the receiver's vector.
//   - To collect is to delete what no member needs any more. A collected row stays in the total.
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

// Package hold has the holds of a cluster as one node knows them.
//
// Opening a hold consumes the held amount, so that every bucket and every peer sees ordinary rows.
// The settlement corrects that consumption to the used amount. See docs/internals/glossary.md for
// the common terms.
//
// # Parts
//
// Any node may settle a hold. Each node that does something about a hold writes a [Part] of its
// own: the usage that was reported to it, whether it ended the hold, and the amount that it booked
// in its rows. A hold is the join of its parts. From that join follows its target charge: the held
// amount while it is open, and the used amount after its settlement. The node that settles books
// the difference between the target charge and the booked amounts of all parts.
//
// The invariant is that the booked amounts come to equal the target charge.
// Suppose that A opens a hold of 100, and that B and C each settle it with 60
// without knowing of each other. Both book -40, so the sum is 20. When the parts
// have arrived, one node, the same one for every observer, books the missing 40.
//
// A part and the rows that it describes enter the same flush, so that no crash
// separates them. That is the task of the caller, like everything else that has
// an effect: the package reads no clock and does no I/O. It books rows through
// the interface [Rows].
//
// A segment is one register with the parts that a node has changed between two flushes. A hold is
// dirty while this node's part waits for a segment; see segment.go.
//
// # Memory
//
// [Table] has the open holds and those that ended in the last minutes, so that
// a repeated settlement gets the same answer. Ended holds that need no further
// correction are packed in an archive. After a while the table forgets them, in
// the order of their expiry. Beyond its bound, it keeps only one bit of the oldest
// holds that were settled or cancelled.
//
// Nothing here is safe for concurrent use. The replica calls all methods with
// its state lock held.
package hold

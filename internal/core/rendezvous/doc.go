// Package rendezvous chooses the deciding node of a name: the first live member in the order of a
// rendezvous hash. A name is what one node at a time decides about, such as a key or a pool.
// Adaptive rates, conditional writes and the queues of pools use that choice.
//
// There is no election, and nothing is stored. A node decides only under a [Lease], for which it
// greets all members that it reaches. After any change of the members, it first fetches their
// decisions. So a name passes from one node to another without a moment in which both decide, even
// if the first node is paused. A [Table] is not safe for concurrent use.
package rendezvous

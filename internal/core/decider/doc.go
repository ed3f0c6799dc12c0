// Package decider chooses the deciding node of a name: the first live member in the order of a
// rendezvous hash. Adaptive rates, conditional writes and the queues of pools use that choice.
//
// There is no election, and nothing is stored. A [Table] lets a name pass from one node to another
// without a moment in which both decide. It is not safe for concurrent use.
package decider

// Package store runs clusters of real replicas with clients of the key-value store, in virtual time and from one seed, and checks what
// the clients were promised.
//
//	session     a client with a position reads its own keys exactly as one server would show them: read-your-writes, monotonic writes
//	monotonic   it never sees an earlier state of a shared value or counter than before
//	sequence    without a position, its writes, expiries and deletions end in the state of their order, if the clocks agree
//	window      a window that several nodes begin has its first number once, and all increments
//	end         every window of a limiter ends, whether a script or a second command sets its expiry
//	watch       a cache that follows a watch, and resumes it on any node, equals the store in the end
//	set         an addition stays unless a removal has seen it, and a member that was removed stays away
//	majority    a write that a majority has acknowledged survives the loss of a disk
//	agreement   in the end, all nodes have the same keys, members in the same order, and equal digests
//
// Each step is one event. Pushes are late, reordered, repeated and lost, and pulls break off. The faults are partitions, crashes, refused
// flushes, full disks, suspended machines, clocks that differ or step, members that join, and a lost disk. Tombstones end meanwhile.
//
// Conditional writes have their own schedules, in conditions_test.go. They run the service of each
// node with its goroutines and timeouts, so a seed fixes the faults, but not every interleaving.
//
// The schedules of package sim check registers and rows one by one. They have no room for registers that a node derives from others.
package store

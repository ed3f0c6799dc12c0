// Package deciding brings conditional writes to the deciding nodes of their keys.
//
// While the nodes agree on who is alive, one node at a time decides a key, and it has all earlier
// decisions. A write that finds no such node returns to its caller undecided. A decided write is on
// the disk of the deciding node. All methods are safe for concurrent use.
package deciding

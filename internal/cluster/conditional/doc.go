// Package conditional brings conditional writes to the deciding nodes of their keys.
//
// Within a majority of the live members, one node at a time decides a key. It has the earlier
// decisions of all nodes that it reaches. A decided write is on the disk of the deciding node. A
// write that was sent is never sent again unless the receiver has declined it: without an answer,
// its outcome is unknown. All methods are safe for concurrent use.
package conditional

// Package edge is the protocol between edge nodes and full nodes, without the network. See README.md.
//
// An edge node ([Node]) is no member. It decides calls under eventual limits from memory, and reports what it has admitted to one full
// node, its [Home], which books that as its own consumption. The answer has the changes of the configuration, and a notice for each
// bucket whose use differs significantly from what edge nodes assume.
//
// All methods are safe for concurrent use. Nothing here is durable: a report reaches the disk with the next flush of its home.
package edge

// Package datadir knows the files around the store in a node's data directory: the marks that ask
// for a rebuild, the stores that were set aside, and the proof that the directory is the original.
//
// A node calls it with the lock of the store, and deletes no store. An operator's commands run beside
// the node: they change only marks, and the stores that were set aside.
package datadir

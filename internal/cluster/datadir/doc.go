// Package datadir knows the files around the store in a node's data directory: the marks that ask
// for a rebuild, the stores that were set aside, and the proof that the directory is the original.
//
// It deletes no store. The caller has the lock of the store, so no two processes call it at once.
package datadir

// Package operation runs histories of operation on real replicas, in virtual time and from one seed.
// One to five nodes stop, crash, pause, lose or damage a disk, restore a backup, join empty and
// boot with a wrong clock, with minutes or months between the steps. The packages repair and clock
// decide as they do in a node, and an operator follows the advice of the status.
//
//	loss     a node keeps each write that it has had, unless its disk is lost or an operator agrees
//	double   no node counts a write twice
//	silence  a node that lacks a write of a running peer does not say that it is ok
//	remedy   in the end, all nodes serve, and have each write that any of them has
//	clock    a right clock that has run steadily keeps the right time
//
// As in package sim, a backup that runs without its peers may bring a deleted key back: it publishes
// the keys of its old runs again.
//
// [Draw] also gives test/ledger its histories for real processes.
package operation

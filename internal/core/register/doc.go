// Package register stores the replicated registers of a node. It does not know what a register
// means. A [Space] is the registers of one feature, and has the functions by which the store tells
// that feature of changes.
//
// A register is a value with a version; the later version wins. The store keeps those that wait
// for a flush in memory, and reads all others from the disk or a cache of it. A write is durable
// when the flush that its commit.Wait names has ended.
//
// Add and Load must be called before anything else. All other methods are safe for concurrent use,
// except that there is one flush, one collection and one call of Expire at a time.
//
// A deleted register leaves a tombstone, so that the deletion wins against older writes. Expire
// turns expired values into tombstones, and a collection deletes the tombstones that are no longer
// needed.
package register

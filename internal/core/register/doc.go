// Package register stores the replicated registers of a node. It does not know what a register
// means. A [Space] has the functions by which the store tells a feature, the owner of the space, of
// changes. See docs/internals/glossary.md for the common terms.
//
// The store keeps the registers that wait for a flush in memory, and reads all others from the disk
// or a cache of it. A write is durable when the flush that its commit.Wait names has ended.
//
// Add and Load must be called before anything else. All other methods are safe for concurrent use,
// except that there is one flush, one collection and one call of Expire at a time.
//
// A deleted register leaves a tombstone, so that the deletion wins against older writes. Expire
// turns expired values into tombstones, and a collection deletes the tombstones that are no longer
// needed. To collect a register is to delete it from the disk without a tombstone, and a walk is
// the scan that finds such registers; see collect.go.
//
// The Origin and the Seq of a register name the change that has published it. The index by sequence
// lists the register under them, so that peers can pull it. A timer is a stored reminder to expire
// a value, and lists the register under its expiry. A head is a register that was read without its
// large value. Omitted then has the length of that value.
package register

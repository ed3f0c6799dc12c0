// Package rebuild replaces the store of a node that is too old or damaged.
//
// Such a node takes one path before it opens its replica. It loads a peer's snapshot beside its
// store, adds what only that store has, and sets the store aside. A serving node ends, and takes that
// path at its next start. Package repair makes all decisions; this package asks the peers, reads the
// operator's marks, and moves the directories. The old store stays in place until the new store is
// complete and durable.
//
// [Keeper.Plan], [Keeper.Rebuild], [Keeper.VetDonors] and [Keeper.Run] have one caller at a time.
// All other calls may be concurrent.
package rebuild

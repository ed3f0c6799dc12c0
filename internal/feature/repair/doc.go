// Package repair decides whether a store may be replaced, and builds its replacement.
//
// Nodes merge by pulling rows, which cannot lose anything. But a row that a store has collected is
// only a part of a total there, and no pull brings it. A node that lacks such rows, or whose store
// is damaged, loads the snapshot of a donor, and adds what only its own store has.
//
// [Relate] compares two histories, [Decide] chooses donors or names the operator's choices, and
// [Merge] completes a snapshot. A [Planner] combines them for one process, in a node and in the
// simulator. Majorities and the calendar prove nothing here. The package starts no goroutine, takes
// the time from its caller, and never changes the old store.
package repair

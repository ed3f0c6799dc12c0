package repair

import (
	"time"
)

// Releases up to 0.6.0 kept no receipts. This file estimates what the stores that they wrote have
// dropped.

// The times, in ms, after which those releases drop an idle row, and forget a sealed run.
const (
	idleRows  = int64(24 * time.Hour / time.Millisecond)
	runMemory = 60 * idleRows
)

// mayLackIdleRows reports whether another store may have dropped rows of a run without a receipt,
// and without waiting for this store. It has waited for its members, but not for a backup, and not
// for a node that has no earlier change of the run's node.
func (x *indexed) mayLackIdleRows(other *indexed, r run) bool {
	first := x.byNode[r.Node].firstRows
	isStranger := first == 0 || first > r.Started
	idleSince := max(x.of(r).Stable, r.Started.WallMS())
	wereIdle := min(r.Stable, other.Since)-idleSince >= idleRows
	return wereIdle && (x.Restored || isStranger)
}

package replica

import (
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
)

// excess is the first sign that the members hold more than whole budgets.
type excess struct {
	since      int64  // mono ns; 0 = none
	generation uint64 // of the rosters at that time
}

// excessProof is longer than the acknowledgement of a live member is on its way.
const excessProof = 2 * time.Second

// divideAfterMerge asks for a new division when two clusters have merged. The declarations prove that
// if none has changed while this node caught up with all members. Closing the budgets until then
// can be undone, so the confirmation of one member suffices for that.
func (rk *Rights) divideAfterMerge(tx commit.Tx, ready []uint64) {
	if !rk.rosters.Overdivided(tx.Now.Wall) {
		rk.excess = excess{}
		rk.rosters.Withhold(false)
		return
	}
	if generation := rk.rosters.Generation(); rk.excess.since == 0 || rk.excess.generation != generation {
		rk.excess = excess{tx.Now.Mono, generation}
	}
	confirm := func(members ...crdt.NodeID) bool {
		caughtUp, known := rk.peers.CaughtUp(tx, members...)
		return known && caughtUp >= rk.excess.since+excessProof.Nanoseconds()
	}
	if slices.ContainsFunc(rk.peers.Others(tx), func(n crdt.NodeID) bool { return confirm(n) }) {
		rk.rosters.Withhold(true)
		rk.excess.generation = rk.rosters.Generation() // no declaration has changed
	}
	isFirst := slices.Min(ready) == uint64(rk.node.ID)
	if isFirst && rk.rosters.CanRedivide() && confirm(rk.peers.Serving(tx)...) {
		rk.rosters.Redivide()
	}
}

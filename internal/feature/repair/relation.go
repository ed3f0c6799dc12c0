package repair

import (
	"cmp"
	"slices"

	"github.com/openclaw/clawd/crdt"
)

// Relation is how this node's store relates to a peer's store.
type Relation struct {
	Ahead  bool // the peer has collected rows that this node lacks
	Behind bool // this node has collected rows that the peer lacks
	// Loss is what a rebuild from the peer would lose; "" = nothing.
	Loss string
}

// Relate compares this node's history with a peer's history.
func Relate(own, theirs *History) Relation {
	a, b := index(own), index(theirs)
	return Relation{Ahead: a.lacks(b), Behind: b.lacks(a), Loss: b.gapTo(a).loss()}
}

// RelateLost is Relate for the last known history of a store that cannot be read any more.
func RelateLost(known, theirs *History) Relation {
	donor := index(theirs)
	if !known.WithReceipts && known.From != 0 { // only its node is known
		if _, hasMet := donor.byNode[known.From]; !hasMet {
			return Relation{Loss: "all that this node had, because the two have never met"}
		}
	}
	var g gap
	for _, r := range known.Runs {
		if donor.of(r).Seq < r.Seq {
			g.lost = append(g.lost, r)
		}
	}
	return Relation{Loss: g.loss()}
}

// indexed is a history with its runs by origin.
type indexed struct {
	*History
	runs   map[crdt.Origin]run
	byNode map[crdt.NodeID]nodeSummary
}

// nodeSummary is what a store has of all runs of one node.
type nodeSummary struct {
	hasDropped bool
	firstRows  crdt.HLC // the start of the first run of which the store has changes
	// forgottenBefore is the start before which an earlier release may have forgotten runs.
	forgottenBefore crdt.HLC
}

func index(h *History) *indexed {
	x := &indexed{History: h, runs: make(map[crdt.Origin]run, len(h.Runs)), byNode: make(map[crdt.NodeID]nodeSummary)}
	horizon := crdt.NewHLC(max(h.Since-runMemory, 0), 0)
	for _, n := range h.Former {
		x.byNode[n] = nodeSummary{forgottenBefore: horizon}
	}
	for _, r := range h.Runs {
		x.runs[r.Origin] = r
		n := x.byNode[r.Node]
		n.hasDropped = n.hasDropped || r.Dropped > 0
		if r.Seq > 0 {
			n.firstRows = min(cmp.Or(n.firstRows, r.Started), r.Started)
		}
		if r.Started < horizon {
			n.forgottenBefore = max(n.forgottenBefore, r.Started)
		}
		x.byNode[r.Node] = n
	}
	return x
}

// of returns what the store has of another store's run. Where an earlier release has collected the
// run, that is taken to be all of it.
func (x *indexed) of(r run) run {
	has, known := x.runs[r.Origin]
	if !known && r.Started < x.byNode[r.Node].forgottenBefore {
		has = run{Collected: true, Forgotten: true, Estimated: true}
	}
	bothCollected := r.Estimated && has.Collected && has.Seq > 0
	if has.Estimated || bothCollected {
		has.Seq = max(has.Seq, r.Seq)
	}
	return has
}

// lacksDropped reports whether another store has dropped rows of a run that this store lacks.
func (x *indexed) lacksDropped(other *indexed, r run) bool {
	has := x.of(r)
	return has.Seq < r.Seq && (has.Seq < r.Dropped || x.mayLackIdleRows(other, r))
}

// refuses reports whether the store has collected a run of which another store has more.
func (x *indexed) refuses(r run) bool {
	has := x.of(r)
	return has.Collected && has.Seq < r.Seq
}

// lacks reports whether a pull from another store would leave this store incomplete.
func (x *indexed) lacks(other *indexed) bool {
	lacksRows := slices.ContainsFunc(other.Runs, func(r run) bool { return x.lacksDropped(other, r) || x.refuses(r) })
	// Without a receipt, nobody knows whether this store has the last rows of a forgotten run.
	return lacksRows || slices.ContainsFunc(x.Runs, func(r run) bool {
		has := other.of(r)
		return has.Forgotten && has.Estimated && !r.Collected && r.Seq > 0
	})
}

// gap is what a store has beyond a donor, and cannot add to it row by row.
type gap struct {
	lost      []run
	deletions bool // the donor may have keys whose tombstones have ended in the store
	// addsTotals reports that the donor has nothing of any run of which the store has dropped
	// rows. The totals of both then add up.
	addsTotals bool
}

// gapTo is the one rule for whether a donor can replace a store.
func (x *indexed) gapTo(own *indexed) (g gap) {
	overlaps := false
	for _, r := range own.Runs {
		hasSome := x.of(r).Seq > 0
		isLost := x.lacksDropped(own, r) || (hasSome && x.refuses(r))
		if isLost {
			g.lost = append(g.lost, r)
		}
		withoutReceipt := r.Seq > 0 && r.Started.WallMS() < own.Since
		mayBeInTotals := isLost || r.Dropped > 0 || withoutReceipt
		// An earlier release may have forgotten the runs that both stores have in common.
		mayShareForgotten := max(own.Since, x.Since) > 0 && x.byNode[r.Node].hasDropped
		overlaps = overlaps || (mayBeInTotals && (hasSome || mayShareForgotten))
		g.deletions = g.deletions || x.of(r).Seq < min(own.Ended[r.Origin], r.Seq)
	}
	if len(g.lost) > 0 && !overlaps {
		return gap{addsTotals: true}
	}
	return g
}

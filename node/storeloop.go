package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/datadir"
	"github.com/openclaw/clawd/internal/feature/repair"
	"github.com/openclaw/clawd/internal/task"
)

// errRebuild ends a running node that must load a snapshot. Run starts it again.
var errRebuild = errors.New("the next start of this node loads the state of a peer")

const (
	// turnTicks is how long a node waits for each peer that rebuilds before it, so that the nodes
	// of a cluster do not all stop serving at once.
	turnTicks = 30
	// historyTicks is how often the history is written beside the store, if it has changed.
	historyTicks = 5
)

// storeLoop compares the store with the stores of the peers, and ends the node for a rebuild.
func (n *Node) storeLoop(ctx context.Context) error {
	var noted crdt.VersionVector
	for tick, waited := 0, 0; ctx.Err() == nil; tick++ {
		plan := n.decideRebuild(ctx, n.peers.Alive(), n.exchange.RelationTo)
		isMutual := slices.ContainsFunc(plan.situation.Peers, func(p repair.Peer) bool { return p.Ahead && p.Behind })
		n.exchange.RebuildDue.Store(plan.HasDonor() && !isMutual)

		// The file store/rebuild takes effect with the operator's restart.
		isDue := plan.Cause != repair.Requested || plan.situation.AcceptsLoss
		switch {
		case len(plan.donors) == 0:
			waited = 0
		case !isDue:
			plan.Problem = string(plan.Cause) + ": restart this node"
		case plan.Cause != repair.TooOld, waited >= plan.Turn*turnTicks:
			n.group.Fail(fmt.Errorf("%s: %w", plan.Cause, errRebuild))
		default:
			waited++
		}
		n.reportStore(plan.Problem)
		if stored := n.replica.Peers.Stored(); tick%historyTicks == 0 && !maps.Equal(stored, noted) {
			noted = stored
			n.noteHistory()
		}
		task.Sleep(ctx, n.options.tuning.tickInterval)
	}
	return nil
}

// reportStore degrades a node that serves from a store that should be rebuilt.
func (n *Node) reportStore(problem string) {
	if problem == "" && datadir.Damaged.IsIn(n.options.DataDir) {
		problem = "the store has a damaged block, and the node ends when it reads that block: " +
			"restart it with --auto-rebuild and --join, or restore a backup"
	}
	n.health.Degrade(health.ReasonStore, problem)
}

// noteAside shows the stores that were set aside in the status.
func (n *Node) noteAside() datadir.Aside {
	aside := datadir.MeasureAside(n.options.DataDir)
	n.health.Note(health.ReasonStore, aside.Warning())
	return aside
}

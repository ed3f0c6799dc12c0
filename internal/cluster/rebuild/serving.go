package rebuild

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/feature/repair"
	"github.com/openclaw/clawd/internal/platform/task"
)

// ErrDue ends a serving node that must load a snapshot.
var ErrDue = errors.New("the next start of this node loads the state of a peer")

const (
	// turnTicks is how long a node waits for each peer that rebuilds before it.
	turnTicks = 30
	// historyTicks is how often the history is written beside the store, if it has changed.
	historyTicks = 5
)

// Run compares the store of a serving node with the stores of its peers. It returns ErrDue when the
// node must end for a rebuild.
func (k *Keeper) Run(ctx context.Context) error {
	x := k.Exchange
	var noted crdt.VersionVector
	for tick, waited := 0, 0; ctx.Err() == nil; tick++ {
		plan := k.decide(ctx, x.Peers.Alive(), x.RelationTo)
		x.RebuildDue.Store(plan.HasDonor() && !plan.IsMutual())
		if plan.NeedsOperator() {
			plan.Problem = string(plan.Cause) + ": restart this node"
		}
		k.reportProblem(plan.Problem)
		switch {
		case plan.Restarts(waited / turnTicks):
			return fmt.Errorf("%s: %w", plan.Cause, ErrDue)
		case len(plan.donors) == 0, plan.NeedsOperator():
			waited = 0
		default:
			waited++
		}
		if stored := x.Replica.Peers.Stored(); tick%historyTicks == 0 && !maps.Equal(stored, noted) {
			noted = stored
			k.NoteHistory()
		}
		task.Sleep(ctx, k.TickInterval)
	}
	return nil
}

// NoteHistory writes what the store has into a file, against which a donor can be checked if the
// store becomes unreadable.
func (k *Keeper) NoteHistory() {
	if k.Exchange.Started() != nil || k.Health.IsDegraded(health.ReasonSlow) { // a hanging write would delay the stop
		return
	}
	h, err := repair.HistoryOf(k.Exchange.Replica, k.Exchange.Now())
	if err == nil {
		err = datadir.History.Write(k.Dir.Path, h.Append(nil))
	}
	if err != nil {
		k.Log.Debug("cannot note the history of the store: the earlier note stays", "error", err)
	}
}

// NoteDamage handles damage that a backup has found, and that no call has met yet. The node serves
// on until Run finds a donor.
func (k *Keeper) NoteDamage() {
	k.Dir.MarkDamage(true)
	k.reportProblem("")
}

// Report shows a damaged store, and the stores that were set aside, in the status.
func (k *Keeper) Report() {
	k.reportProblem("")
	k.reportAside()
}

// reportProblem degrades a node that serves from a store that should be rebuilt.
func (k *Keeper) reportProblem(problem string) {
	if problem == "" && datadir.Damaged.IsIn(k.Dir.Path) {
		problem = "the store has a damaged block, and the node ends when it reads that block: " +
			"restart it with --auto-rebuild and --join, or restore a backup"
	}
	k.Health.Degrade(health.ReasonStore, problem)
}

func (k *Keeper) reportAside() datadir.Aside {
	aside := datadir.MeasureAside(k.Dir.Path)
	k.Health.Note(health.ReasonStore, aside.Warning())
	return aside
}

package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/datadir"
	"github.com/openclaw/clawd/internal/feature/repair"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/report"
	"github.com/openclaw/clawd/internal/task"
	"github.com/openclaw/clawd/storage"
)

// A node that is too old or damaged takes one path before it opens its replica. It loads a peer's
// snapshot beside its store, adds what only that store has, and sets the store aside. Package repair
// makes all decisions.

// rebuildPlan is a plan with what it was made of.
type rebuildPlan struct {
	repair.Plan
	situation repair.Situation
	donors    []membership.Member
}

// decideRebuild asks live peers, and reads the marks.
func (n *Node) decideRebuild(
	ctx context.Context, alive []membership.Member, relate func(context.Context, membership.Member) (repair.Relation, error),
) (plan rebuildPlan) {
	ctx, cancel := context.WithTimeout(ctx, n.client.Distances.TimeoutForAll(n.options.SyncWait/2))
	defer cancel()
	dir := n.options.DataDir
	s := repair.Situation{Self: n.id.node, Marked: n.markedCause(), Crowded: n.noteAside().Crowded}
	s.Peers = peering.Survey(alive, func(m membership.Member) (repair.Relation, error) {
		relation, err := relate(ctx, m)
		relation.Loss = cmp.Or(relation.Loss, n.foundLosses[n.attemptAt(m)])
		return relation, err
	})
	if s.From, s.AcceptsLoss = datadir.AcceptLoss.Text(dir); !s.AcceptsLoss {
		s.From, _ = datadir.Rebuild.Text(dir)
	}
	plan = rebuildPlan{Plan: repair.Decide(s), situation: s}
	plan.donors = slices.DeleteFunc(slices.Clone(alive), func(m membership.Member) bool {
		return !slices.ContainsFunc(plan.Donors, func(p repair.Peer) bool { return p.Node == m.Node })
	})
	return plan
}

// beginsEmpty reports whether the operator has chosen to begin without any data.
func (p *rebuildPlan) beginsEmpty() bool {
	return p.situation.AcceptsLoss && p.situation.From == "" && !p.HasDonor()
}

// planRebuild is decideRebuild for a store that no replica has open.
func (n *Node) planRebuild(ctx context.Context, own *repair.History) rebuildPlan {
	return n.decideRebuild(ctx, n.membership.Alive(), func(ctx context.Context, m membership.Member) (repair.Relation, error) {
		return n.exchange.Relate(ctx, m, own)
	})
}

func (n *Node) markedCause() repair.Cause {
	switch dir := n.options.DataDir; {
	case datadir.Lost.IsIn(dir), n.options.rebuildsDamage() && datadir.Damaged.IsIn(dir):
		return repair.Damaged
	case datadir.Rebuild.IsIn(dir):
		return repair.Requested
	}
	return ""
}

func (o *Options) rebuildsDamage() bool { return o.AutoRebuild && len(o.Join) > 0 }

// rebuild returns when the store is replaced, or when the node must serve with the store that it has.
func (n *Node) rebuild(ctx context.Context, own *repair.History, plan rebuildPlan) error {
	var failures report.LogLimiter
	for hadDonor := time.Now(); plan.Cause != "" && ctx.Err() == nil; plan = n.planRebuild(ctx, own) {
		problem := plan.Problem
		n.health.WaitFor(problem)
		for _, donor := range n.client.NearestFirst(ctx, plan.donors) {
			replaced, err := n.rebuildFrom(ctx, donor, own, plan.situation.AcceptsLoss)
			if replaced || errors.Is(err, storage.ErrCorrupt) {
				return err
			}
			if err != nil {
				problem = "cannot load the state of " + donor.Name + ": " + report.OneLine(err)
				n.health.WaitFor(problem)
			}
		}
		failures.Log(n.log, slog.LevelWarn, n.options.Now(), problem)
		switch {
		case plan.HasDonor():
			hadDonor = time.Now()
		case plan.Cause == repair.TooOld:
			return nil
		case time.Since(hadDonor) < n.options.SyncWait: // a peer may be starting
		case plan.Cause == repair.Requested:
			return nil
		case plan.beginsEmpty():
			return fmt.Errorf("%w, and the operator has given up its data", storage.ErrCorrupt)
		}
		task.Sleep(ctx, n.options.tuning.joinInterval)
	}
	return ctx.Err()
}

// rebuildFrom replaces the store by the snapshot of one donor, unless that would lose something. An
// error that wraps storage.ErrCorrupt is about the old store.
func (n *Node) rebuildFrom(ctx context.Context, donor membership.Member, own *repair.History, acceptsLoss bool) (replaced bool, err error) {
	dir := n.options.DataDir
	loss, wentBack, err := n.loadBeside(ctx, donor, own)
	if err == nil && loss != "" && !acceptsLoss {
		n.foundLosses[n.attemptAt(donor)] = loss
		return false, os.RemoveAll(datadir.Loading(dir))
	}
	original := false
	if err == nil && !datadir.Confirmed.IsIn(dir) {
		var copied bool
		copied, err = n.isCopy()
		original = !copied && !wentBack
	}
	if err == nil {
		err = datadir.AcceptLoss.Remove(dir) // the consent is for this rebuild alone
	}
	if err != nil {
		return false, errors.Join(err, os.RemoveAll(datadir.Loading(dir)))
	}
	if loss != "" {
		n.log.Warn("the operator has given up what the donor lacks", "peer", donor.Name, "loss", loss)
	}
	clear(n.foundLosses)
	return true, n.exchangeStores(original)
}

func (n *Node) attemptAt(donor membership.Member) repair.Attempt {
	return repair.Attempt{Donor: donor.Run, LastJump: n.clock.LastJump()}
}

// exchangeStores sets the store aside, and opens the loaded one.
func (n *Node) exchangeStores(original bool) error {
	dir := n.options.DataDir
	if err := n.store.Close(); err != nil {
		n.log.Debug("the old store did not close well", "error", err)
	}
	n.store = nil
	aside, err := datadir.SetAside(dir, n.options.Now())
	if err != nil {
		return err
	}
	if err := datadir.FinishRebuild(dir); err != nil {
		return err
	}
	n.dropOrigin()
	if original {
		if err := datadir.WriteOrigin(dir); err != nil {
			return err
		}
	}
	if n.store, err = n.options.tuning.openStore(datadir.Store(dir), n.storeHooks()); err != nil {
		return err
	}
	n.disk.Watch(n.store)
	n.log.Warn("the store is rebuilt from a peer; delete the old data when you no longer need them", "old_data", aside)
	return nil
}

// loadBeside prepares the next store. The results are those of repair.Merge and replica.CarryOver.
func (n *Node) loadBeside(ctx context.Context, donor membership.Member, own *repair.History) (loss string, wentBack bool, err error) {
	dir := datadir.Loading(n.options.DataDir)
	if err := os.RemoveAll(dir); err != nil {
		return "", false, err
	}
	loaded, err := n.options.tuning.openStore(dir, storage.Options{Logger: n.log, CacheBytes: 1 << 20})
	if err != nil {
		return "", false, err
	}
	defer func() { err = cmp.Or(err, loaded.Close()) }()
	n.disk.Watch(loaded) // so that the import fails before it fills the disk
	defer n.disk.Watch(n.store)
	bootstrap := n.newBootstrap()
	bootstrap.Import = func(donor crdt.NodeID, snapshot io.Reader, progress func(int64)) error {
		return storage.Import(loaded, donor, snapshot, progress)
	}
	if err := bootstrap.Load(ctx, donor); err != nil {
		return "", false, errors.New(report.OneLine(err)) // a damaged snapshot must not look like a damaged store
	}
	stores := repair.Stores{Old: n.store.Queries, Loaded: loaded, Own: own, Damaged: datadir.Damaged.IsIn(n.options.DataDir)}
	if loss, err = repair.Merge(n.now(), stores); err == nil {
		wentBack, err = replica.CarryOver(n.store, loaded)
	}
	return loss, wentBack, err
}

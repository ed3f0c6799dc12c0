package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/feature/repair"
	"github.com/openclaw/clawd/internal/platform/report"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/storage"
)

// Rebuild returns when the store is replaced, or when the node must serve with the old store. Also
// after an error, the result is the store that is open, or nil. An error that wraps
// storage.ErrCorrupt is about the old store.
func (k *Keeper) Rebuild(ctx context.Context, old *storage.Store, own *repair.History, plan Plan) (*storage.Store, error) {
	r := replacement{Keeper: k, store: old, own: own, plan: plan}
	err := r.run(ctx)
	return r.store, err
}

// replacement is one call of Rebuild.
type replacement struct {
	*Keeper
	store *storage.Store
	own   *repair.History
	plan  Plan
}

func (r *replacement) run(ctx context.Context) error {
	var failures report.LogLimiter
	for hadDonor := time.Now(); r.plan.Cause != "" && ctx.Err() == nil; r.plan = r.Plan(ctx, r.own) {
		problem := r.plan.Problem
		r.Health.WaitFor(problem)
		for _, donor := range r.Exchange.Client.NearestFirst(ctx, r.plan.donors) {
			replaced, err := r.tryDonor(ctx, donor)
			if replaced || errors.Is(err, storage.ErrCorrupt) {
				return err
			}
			if err != nil {
				problem = "cannot load the state of " + donor.Name + ": " + report.OneLine(err)
				r.Health.WaitFor(problem)
			}
		}
		failures.Log(r.Log, slog.LevelWarn, r.Now(), problem)
		if r.plan.HasDonor() {
			hadDonor = time.Now()
		}
		switch r.plan.Fallback(time.Since(hadDonor) >= r.SyncWait) {
		case repair.Serve:
			return nil
		case repair.GiveUp:
			return fmt.Errorf("%w, and the operator has given up its data", storage.ErrCorrupt)
		case repair.Wait:
			task.Sleep(ctx, r.RetryInterval)
		}
	}
	return ctx.Err()
}

// tryDonor replaces the store by the snapshot of one donor, unless that would lose something.
func (r *replacement) tryDonor(ctx context.Context, donor membership.Member) (replaced bool, err error) {
	dir := r.Dir.Path
	discard := func(cause error) (bool, error) { return false, errors.Join(cause, os.RemoveAll(datadir.Loading(dir))) }
	outcome, err := r.loadBeside(ctx, donor)
	if err != nil || !outcome.Replaces {
		return discard(err)
	}
	isOriginal := false
	if !datadir.Confirmed.IsIn(dir) {
		isCopy, err := r.IsCopy()
		if err != nil {
			return discard(err)
		}
		isOriginal = !isCopy && !outcome.WentBack
	}
	if err := datadir.AcceptLoss.Remove(dir); err != nil { // the consent is for this rebuild alone
		return discard(err)
	}
	if outcome.Loss != "" {
		r.Log.Warn("the operator has given up what the donor lacks", "peer", donor.Name, "loss", outcome.Loss)
	}
	return true, r.exchangeStores(isOriginal)
}

// loadBeside prepares the next store.
func (r *replacement) loadBeside(ctx context.Context, donor membership.Member) (o repair.Outcome, err error) {
	dir := datadir.Loading(r.Dir.Path)
	if err := os.RemoveAll(dir); err != nil {
		return o, err
	}
	loaded, err := r.OpenStore(dir, storage.Options{Logger: r.Log, CacheBytes: 1 << 20})
	if err != nil {
		return o, err
	}
	defer func() { err = cmp.Or(err, loaded.Close()) }()
	r.WatchDisk(loaded)
	r.Loader.Import = func(donor crdt.NodeID, snapshot io.Reader, progress func(int64)) error {
		return storage.Import(loaded, donor, snapshot, progress)
	}
	if err := r.Loader.Load(ctx, donor); err != nil {
		return o, errors.New(report.OneLine(err)) // a damaged snapshot must not look like a damaged store
	}
	return r.Planner.Complete(&r.plan.Plan, repair.Candidate{
		Donor: donor.Run, Old: r.store, Loaded: loaded, Own: r.own, Damaged: datadir.Damaged.IsIn(r.Dir.Path),
	})
}

// exchangeStores sets the store aside, and opens the loaded one.
func (r *replacement) exchangeStores(isOriginal bool) error {
	dir := r.Dir.Path
	if err := r.store.Close(); err != nil {
		r.Log.Debug("the old store did not close well", "error", err)
	}
	r.store = nil
	aside, err := datadir.SetAside(dir, r.Now())
	if err != nil {
		return err
	}
	if err := datadir.FinishRebuild(dir); err != nil {
		return err
	}
	r.DropOrigin()
	if isOriginal {
		if err := datadir.WriteOrigin(dir); err != nil {
			return err
		}
	}
	if r.store, err = r.OpenStore(datadir.Store(dir), r.StoreOptions); err != nil {
		return err
	}
	r.WatchDisk(r.store)
	r.Log.Warn("the store is rebuilt from a peer; when you no longer need the old data, run 'clawd data prune'", "old_data", aside)
	return nil
}

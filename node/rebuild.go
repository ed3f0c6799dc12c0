package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/report"
	"github.com/openclaw/clawd/internal/task"
	"github.com/openclaw/clawd/storage"
)

// A node that is too old or damaged takes one path before it opens its replica. It hands
// its last changes to a peer, loads that peer's snapshot beside its store, carries its identity and
// its rights over, and exchanges the two stores.

// rebuildCause is why a node loads a snapshot although it has data.
type rebuildCause string

const (
	tooOld    rebuildCause = "the peers have collected consumption that this node lacks"
	requested rebuildCause = "the file store/rebuild exists"
	damaged   rebuildCause = "the store is damaged"
)

// Marks are files in the directory of the store, so they disappear with the store.
const (
	rebuildMark    = "rebuild"    // by an operator, or by a running node that has found itself too old
	damagedMark    = "damaged"    // a read has met damage
	unreadableMark = "unreadable" // the damage prevents a rebuild under the same identity
)

const rebuildRemedy = "create the file store/" + rebuildMark + " in its data directory, and restart it"

func hasMark(dataDir, mark string) bool {
	_, err := os.Stat(filepath.Join(storeDir(dataDir), mark))
	return err == nil
}

func setMark(dataDir, mark string) error {
	return os.WriteFile(filepath.Join(storeDir(dataDir), mark), nil, 0o600)
}

func loadingDir(dataDir string) string { return storeDir(dataDir) + ".loading" }

// rebuildPlan is the result of asking the peers about the store.
type rebuildPlan struct {
	cause   rebuildCause // "" = keep the store
	history *antientropy.History
	donors  []membership.Member
	waiting bool // a peer that could be a donor is not ready, or has not answered
	earlier bool // a peer runs an earlier release, which cannot be a donor
}

// planRebuild asks the live peers how far the store is behind.
func (n *Node) planRebuild(ctx context.Context) (plan rebuildPlan, err error) {
	if plan.history, err = replication.ReadHistory(n.store.Queries, n.id.node); err != nil {
		return plan, err
	}
	plan.history.Restored = n.restored

	peers := peering.Sources(n.membership.Alive())
	verdicts, errs := make([]*antientropy.Verdict, len(peers)), make([]error, len(peers))
	ctx, cancel := context.WithTimeout(ctx, n.options.SyncWait/2)
	defer cancel()
	var wg sync.WaitGroup
	for i, m := range peers {
		wg.Go(func() { verdicts[i], errs[i] = n.exchange.Judge(ctx, m, plan.history) })
	}
	wg.Wait()

	isTooOld := slices.ContainsFunc(verdicts, func(v *antientropy.Verdict) bool { return v != nil && v.TooOld })
	plan.cause = n.markedCause()
	if isTooOld && plan.cause != damaged {
		plan.cause = tooOld
	}
	for i, m := range peers {
		switch v := verdicts[i]; {
		case errors.Is(errs[i], api.ErrGone):
			return rebuildPlan{}, nil // it was forgotten, and starts as a new node
		case errors.Is(errs[i], api.ErrNotFound):
			plan.earlier = true
		case errs[i] != nil || m.Phase != health.Ready.String():
			plan.waiting = true
		case isTooOld && !v.TooOld: // that peer is as old as this node
		case plan.cause != "":
			plan.donors = append(plan.donors, m)
		}
	}
	return plan, nil
}

func (n *Node) markedCause() rebuildCause {
	switch {
	case n.options.rebuildsDamage() && hasMark(n.options.DataDir, damagedMark):
		return damaged
	case hasMark(n.options.DataDir, rebuildMark):
		return requested
	}
	return ""
}

func (o *Options) rebuildsDamage() bool { return o.AutoRebuild && len(o.Join) > 0 }

// rebuild returns when the store is replaced, or when the node may serve with the store that it has.
func (n *Node) rebuild(ctx context.Context, plan rebuildPlan) (err error) {
	n.log.Warn("this node loads the state of a peer", "reason", plan.cause)
	var failures report.LogLimiter
	for answered := time.Now(); plan.cause != "" && ctx.Err() == nil; {
		n.health.WaitFor(string(plan.cause) + ", so this node loads the state of a ready peer")
		for _, donor := range plan.donors {
			err := n.rebuildFrom(ctx, donor, &plan)
			if err == nil || n.store == nil || errors.Is(err, storage.ErrCorrupt) {
				return err
			}
			failures.Log(n.log, slog.LevelWarn, n.options.Now(), "cannot load the state of "+donor.Name, "error", report.OneLine(err))
		}
		switch {
		case plan.waiting || len(plan.donors) > 0:
			answered = time.Now()
		case plan.cause == damaged && plan.earlier:
			return fmt.Errorf("%w: %w, and the peers give their state only to a new node", storage.ErrFailed, storage.ErrCorrupt)
		case plan.cause != damaged && time.Since(answered) >= n.options.SyncWait:
			return nil
		}
		task.Sleep(ctx, n.options.tuning.joinInterval)
		if plan, err = n.planRebuild(ctx); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// rebuildFrom replaces the store by the snapshot of one donor. An error that wraps
// storage.ErrCorrupt is about the old store.
func (n *Node) rebuildFrom(ctx context.Context, donor membership.Member, plan *rebuildPlan) error {
	if err := n.exchange.HandOverStore(ctx, donor, n.options.Cluster, n.store.Queries, *plan.history); err != nil {
		return err
	}
	dir := n.options.DataDir
	wentBack, err := n.loadBeside(ctx, donor)
	original := false
	if _, unconfirmed := os.Stat(confirmedFile(dir)); err == nil && unconfirmed != nil {
		var copied bool
		copied, err = n.isCopy()
		original = !copied && !wentBack
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(loadingDir(dir)))
	}

	if err := n.store.Close(); err != nil {
		n.log.Debug("the old store did not close well", "error", err)
	}
	n.store = nil
	aside, err := moveAside(storeDir(dir), n.options.Now().Unix())
	if err != nil {
		return err
	}
	if err := finishRebuild(dir); err != nil {
		return err
	}
	n.dropOrigin()
	if original {
		if err := writeOrigin(dir); err != nil {
			return err
		}
	}
	if n.store, err = n.options.tuning.openStore(storeDir(dir), n.storeHooks()); err != nil {
		return err
	}
	n.disk.Watch(n.store)
	n.log.Warn("the store is rebuilt from a peer; delete the old data when you no longer need them", "old_data", aside)
	return nil
}

// loadBeside fills loadingDir. The result is that of replica.CarryOver.
func (n *Node) loadBeside(ctx context.Context, donor membership.Member) (wentBack bool, err error) {
	dir := loadingDir(n.options.DataDir)
	if err := os.RemoveAll(dir); err != nil {
		return false, err
	}
	loaded, err := n.options.tuning.openStore(dir, storage.Options{Logger: n.log, CacheBytes: 1 << 20})
	if err != nil {
		return false, err
	}
	defer func() { err = cmp.Or(err, loaded.Close()) }()
	n.disk.Watch(loaded) // so that the import fails before it fills the disk
	defer n.disk.Watch(n.store)
	bootstrap := n.newBootstrap()
	bootstrap.Import = func(donor crdt.NodeID, snapshot io.Reader, progress func(int64)) error {
		return storage.Import(loaded, donor, snapshot, progress)
	}
	if err := bootstrap.Load(ctx, donor); err != nil {
		return false, errors.New(report.OneLine(err)) // a damaged snapshot must not look like a damaged store
	}
	return replica.CarryOver(n.store, loaded)
}

// finishRebuild puts a loaded store in the place of one that was set aside, also after a crash.
func finishRebuild(dataDir string) error {
	if _, err := os.Stat(storeDir(dataDir)); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := os.Rename(loadingDir(dataDir), storeDir(dataDir)); err != nil {
		return unlessMissing(err)
	}
	return storage.SyncDir(dataDir)
}

// stopTooOld ends a running node that has found itself too old. Run starts it again.
func (n *Node) stopTooOld(peer membership.Member) {
	n.health.Degrade(health.ReasonStore, string(tooOld)+"; it loads the state of "+peer.Name+" when that member is ready")
	if peer.Phase != health.Ready.String() {
		return
	}
	if err := setMark(n.options.DataDir, rebuildMark); err != nil {
		n.log.Debug("cannot mark the store: the next start asks the peers again", "error", err)
	}
	n.group.Fail(fmt.Errorf("%w; its next start loads the state of a peer", peering.ErrTooOld))
}

// markDamage tells the next start that the store is damaged, and reports whether it could.
func (n *Node) markDamage() bool {
	mark := damagedMark
	if n.markedCause() == damaged && n.started() != nil {
		mark = unreadableMark
	}
	return setMark(n.options.DataDir, mark) == nil
}

// reportMarks degrades a node that serves from a store that should be rebuilt.
func (n *Node) reportMarks() {
	switch dir := n.options.DataDir; {
	case hasMark(dir, damagedMark):
		n.health.Degrade(health.ReasonStore, "the store has a damaged block, and the node ends when it reads that block: "+
			"restart it with --auto-rebuild and --join, or restore a backup")
	case hasMark(dir, rebuildMark):
		n.health.Degrade(health.ReasonStore, "this node should load the state of a peer, but no peer of this release has answered: "+
			"restart the node when one is ready")
	}
}

// noteDamage handles damage that a backup has found, and that no call has met yet.
func (n *Node) noteDamage(cause error) {
	n.markDamage()
	n.reportMarks()
	if alive, _ := n.peers.Count(); alive > 0 && n.options.rebuildsDamage() {
		n.group.Fail(fmt.Errorf("%w: %w", storage.ErrFailed, cause))
	}
}

package node

import (
	"fmt"

	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/cluster/rebuild"
	"github.com/openclaw/clawd/internal/cluster/rightskeeper"
	"github.com/openclaw/clawd/internal/feature/repair"
)

func (o *Options) rebuildsDamage() bool { return o.AutoRebuild && len(o.Join) > 0 }

func (o *Options) directory() rebuild.Directory {
	return rebuild.Directory{Path: o.DataDir, RebuildsDamage: o.rebuildsDamage()}
}

// newKeeper needs the identity and the gossip of the node.
func newKeeper(n *Node) *rebuild.Keeper {
	o := &n.options
	return &rebuild.Keeper{
		Dir: o.directory(), Self: n.id.node, Planner: repair.NewPlanner(n.clock),
		Exchange: n.exchange, Loader: n.newBootstrap(), Health: n.health, Log: n.log, Now: o.Now,
		OpenStore: o.tuning.openStore, StoreOptions: n.storeHooks(), WatchDisk: n.disk.Watch,
		IsCopy:     func() (bool, error) { return rightskeeper.IsCopy(o.DataDir, n.store, n.id.node, n.log) },
		DropOrigin: func() { rightskeeper.DropOrigin(o.DataDir, n.log) },
		SyncWait:   o.SyncWait, RetryInterval: o.tuning.joinInterval, TickInterval: o.tuning.tickInterval,
	}
}

// setCorruptAside moves a corrupt store out of the way, if the options allow it.
func setCorruptAside(o Options, cause error) error {
	if !o.rebuildsDamage() {
		return cause
	}
	identity, _ := readIdentityNote(o.DataDir)
	aside, err := o.directory().SetCorruptAside(identity.Node, o.Now())
	if err != nil {
		return fmt.Errorf("%w; %w", cause, err)
	}
	o.Logger.Error("the store is corrupt", "dir", datadir.Store(o.DataDir), "error", cause)
	o.Logger.Warn("the store is rebuilt from a peer", "old_data", aside)
	return nil
}

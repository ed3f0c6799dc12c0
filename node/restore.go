package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/service/restore"
	"github.com/openclaw/clawd/storage"
)

// ErrBackupTooOld is wrapped by the error for a backup that is older than RestoreOptions.MaxAge.
var ErrBackupTooOld = restore.ErrTooOld

// ErrStoreExists is wrapped by the error for a data directory that has a store, without RestoreOptions.Replace.
var ErrStoreExists = storage.ErrNotEmpty

// RestoreOptions say which backup RestoreWith restores, and how.
type RestoreOptions restore.Options

// Restored describes the backup that RestoreWith has restored.
type Restored restore.Result

// RestoreWith verifies a backup and copies it to a data directory. After an error, the data directory is as it was.
func RestoreWith(ctx context.Context, o RestoreOptions) (Restored, error) {
	result, err := restore.Run(ctx, restore.Options(o))
	return Restored(result), err
}

// Restore fills the store of a data directory that no node has open from a
// backup that a node has written. The store must not exist or be empty; it
// appears whole or not at all. The node that opens it starts a new run and
// learns from its peers what happened since. It may be another node than the
// one that wrote the backup.
func Restore(backup, dataDir string, progress func(done float64)) error {
	_, err := RestoreWith(context.Background(), RestoreOptions{Source: backup, DataDir: dataDir, Progress: progress})
	return err
}

func newRestore(o Options) *restore.Start {
	return &restore.Start{
		DataDir: o.DataDir, Cluster: o.Cluster, Now: o.Now, Log: o.Logger,
		NameOf: func(id crdt.NodeID) string { return cmp.Or(o.Name, defaultName(id)) },
		NewID:  func() crdt.NodeID { return crdt.NodeID(randomID()) },
	}
}

// adoptRestored gives a restored store the identity of this node. certified is that identity if it is fixed already.
func (n *Node) adoptRestored(certified crdt.NodeID) error {
	err := n.restore.Adopt(n.store, certified)
	if errors.Is(err, restore.ErrOldMember) {
		return fmt.Errorf("%s: %w: %w", n.options.PeerTLS.Cert, ErrOtherIdentity, err)
	}
	return err
}

// restoreFirst replaces the empty store by Backups.RestoreFrom, unless bootstrap loads the state of a peer meanwhile.
func (n *Node) restoreFirst(ctx context.Context, bootstrap func(context.Context) (bool, error)) (loaded bool, err error) {
	o := n.options
	first := restore.First{
		Start: n.restore, Source: o.Backups.RestoreFrom, MaxAge: o.Backups.RestoreMaxAge, Name: n.id.name, Health: n.health,
		RetryInterval: o.tuning.joinInterval,
	}
	if len(o.Join) > 0 {
		first.Bootstrap = bootstrap
	}
	created, err := first.Stage(ctx)
	if errors.Is(err, restore.ErrPeerHasData) {
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("restore-from: %w", err)
	}
	if err := n.store.Close(); err != nil {
		return false, err
	}
	n.store = nil
	if err := first.Activate(); err != nil {
		return false, err
	}
	if n.store, err = o.tuning.openStore(datadir.Store(o.DataDir), n.storeHooks()); err != nil {
		return false, err
	}
	n.disk.Watch(n.store)
	n.log.Info("restored a backup", "location", o.Backups.RestoreFrom, "created", created)
	return false, n.adoptRestored(n.id.node)
}

func (n *Node) finishRestore() error {
	return n.restore.Finish(restore.Opened{
		Replica: n.replica, Now: n.now(), AuditLog: n.auditor.File, AdoptCluster: n.clusterID.Adopt, Waiters: n.waiters, Group: n.group,
	})
}

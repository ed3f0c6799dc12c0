package node

import (
	"cmp"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/service/restore"
	"github.com/openclaw/clawd/storage"
)

// ErrDataDirInUse is wrapped by Open when another process has the data directory open.
var ErrDataDirInUse = storage.ErrLocked

// openStore opens the data directory. A corrupt one is moved aside when the options allow it, so that the node starts as
// a new one and loads everything from a peer; rebuilt reports that this happened.
func openStore(o Options, certified crdt.NodeID, hooks storage.Options) (store *storage.Store, rebuilt bool, err error) {
	if err := datadir.FinishRebuild(o.DataDir); err != nil {
		return nil, false, err
	}
	if err := restore.ReplaceStore(o.DataDir, o.Now(), o.Logger); err != nil {
		return nil, false, err
	}
	if err := setForgottenAside(o, certified); err != nil {
		return nil, false, err
	}
	dir := datadir.Store(o.DataDir)
	if o.rebuildsDamage() && datadir.Unreadable.IsIn(o.DataDir) {
		err = cmp.Or(storage.CheckUnlocked(dir), storage.ErrCorrupt)
	} else {
		store, err = o.tuning.openStore(dir, hooks)
	}
	if err == nil || !errors.Is(err, storage.ErrCorrupt) {
		return store, false, err
	}
	if err := setCorruptAside(o, err); err != nil {
		return nil, false, err
	}
	store, err = o.tuning.openStore(dir, hooks)
	return store, true, err
}

// DamageError is returned by Open and Close for a corrupt store that the node has not replaced. It wraps storage.ErrCorrupt.
type DamageError struct {
	Dir    string // of the store
	Cause  error  // names the damaged file or record
	Remedy string // what the operator can do
}

func (e *DamageError) Unwrap() error { return e.Cause }

// pebbleDetails is the text of an error in which Pebble passes on details of the damage. It tells a reader nothing.
const pebbleDetails = "<corruption detail carrier>"

// Error returns all causes and the remedy in one line. Each part of the node that meets the damage reports it, but the line names
// the damage once.
func (e *DamageError) Error() string {
	namesDamage := func(line string) bool { return strings.Contains(line, storage.ErrCorrupt.Error()) }
	var causes []string
	for line := range strings.SplitSeq(e.Cause.Error(), "\n") {
		isRepetition := namesDamage(line) && slices.ContainsFunc(causes, namesDamage)
		if line != pebbleDetails && !isRepetition {
			causes = append(causes, line)
		}
	}
	return strings.Join(append(causes, e.Remedy), "; ")
}

// explainDamage adds the remedy to an error that a corrupt store has caused, at the start or with a later read.
func explainDamage(o Options, err error) error {
	if !errors.Is(err, storage.ErrCorrupt) {
		return err
	}
	dir := datadir.Store(o.DataDir)
	remedy := "start with --auto-rebuild or an empty data directory to load the data from a peer, or restore a backup with clawd restore --replace"
	if o.rebuildsDamage() {
		remedy = "the next start loads the data from a peer; if the damage returns, replace the disk"
	}
	if len(o.Join) == 0 {
		remedy = "restore a backup with clawd restore --replace, or start with --join and --auto-rebuild if another node has the data; " +
			"to begin again without any data, start with an empty data directory"
	}
	return &DamageError{Dir: dir, Cause: err, Remedy: remedy}
}

// resetStore replaces a store that is loaded in part by an empty one with the same identity. It keeps the last run, which
// shows that the identity belongs to this directory.
func (n *Node) resetStore() error {
	last, ranHere, _ := n.store.CurrentRun() // a store that cannot be read is replaced, too
	if err := n.store.Close(); err != nil {
		return err
	}
	n.store = nil
	store, err := emptyStore(n.options, n.storeHooks(), n.id)
	if err != nil {
		return err
	}
	n.store = store
	n.disk.Watch(store)
	if !ranHere {
		return nil
	}
	b := storage.NewBatch()
	b.PutCurrentRun(last)
	return store.Commit(b, true)
}

// emptyStore replaces the store of a data directory by one that contains the identity only.
func emptyStore(o Options, hooks storage.Options, id identity) (*storage.Store, error) {
	if err := os.RemoveAll(datadir.Store(o.DataDir)); err != nil {
		return nil, err
	}
	store, err := o.tuning.openStore(datadir.Store(o.DataDir), hooks)
	if err != nil {
		return nil, err
	}
	self := storage.Self{Node: id.node, Cluster: o.Cluster, CreatedMS: o.Now().UnixMilli()}
	if err := store.InitSelf(self); err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return store, nil
}

func clusterIDFile(dataDir string) string { return datadir.ClusterID.Path(dataDir) }

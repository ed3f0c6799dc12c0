package restore

import (
	"errors"
	"io/fs"
	"os"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/storage"
)

// isRestored reports whether the store of a data directory was restored from a backup and not
// used since.
func isRestored(dataDir string) (bool, error) {
	_, err := os.Stat(datadir.Restored.Path(dataDir))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// takeOver sets the identity of a node that starts on a restored backup. The backup contains the
// identity of the node that wrote it, which may be running. The node takes the identity that
// belonged to its name: names are unique, so it is that node after the loss of its disk. A node
// with a new name gets a new identity, and so does one that cannot use its identity (newIdentity).
func (s *Start) takeOver(store *storage.Store, certified crdt.NodeID, newIdentity bool) error {
	self, found, err := store.Self()
	if err != nil || !found {
		return err
	}
	owner := certified
	if owner == 0 && !newIdentity {
		if owner, err = s.formerID(store); err != nil {
			return err
		}
	}
	if owner == 0 {
		owner = s.NewID()
	}
	b := storage.NewBatch()
	b.FinishImport() // only a node that has loaded its state writes backups
	if owner == self.Node {
		return store.Commit(b, true)
	}
	last, _, err := store.CurrentRun()
	if err != nil {
		return err
	}
	if _, listed, err := store.Run(last.Origin); err != nil {
		return err
	} else if !listed && last.Origin != 0 {
		b.PutRun(last) // its node is a member from the start, also if it has written nothing else
	}
	// What the other node had reserved is its own to account for.
	err = store.HighWaters(func(key string, _ storage.HighWater) bool {
		b.DeleteHighWater(key)
		return true
	})
	if err != nil {
		return err
	}
	self.Node = owner
	if err := errors.Join(store.Commit(b, true), store.InitSelf(self)); err != nil {
		return err
	}
	s.Log.Info("this node has another identity than the node that wrote its backup",
		"backup_of", last.Name, "node", owner)
	return nil
}

// formerID returns the id of the last node with the name of this one, or 0 if there was none or it is not a member any more.
func (s *Start) formerID(store *storage.Store) (crdt.NodeID, error) {
	runs, err := store.Runs()
	if err != nil {
		return 0, err
	}
	last, found, err := store.CurrentRun()
	if err != nil {
		return 0, err
	}
	if found {
		runs[last.Origin] = last
	}
	var newest crdt.Run
	for _, run := range runs {
		if run.Name == s.NameOf(run.Node) && run.Started > newest.Started {
			newest = run
		}
	}
	if newest.Node == 0 {
		return 0, nil
	}
	gone, err := replication.IsFormer(store, newest.Node)
	if err != nil || gone {
		return 0, err
	}
	return newest.Node, nil
}

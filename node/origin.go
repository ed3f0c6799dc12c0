package node

import (
	"errors"
	"io/fs"
	"os"

	"github.com/openclaw/clawd/internal/datadir"
	"github.com/openclaw/clawd/internal/feature/replica"
)

// noRights explains how to get the rights back.
func noRights(dataDir string) string {
	return "this node has no rights to strict limits, because its data directory was copied or restored; " +
		"if no other process uses the original, create the file " + datadir.Confirmed.Path(dataDir) + " and restart"
}

// unconfirmedRights explains why a node that has started alone uses no rights.
func unconfirmedRights(dataDir string) string {
	return "files of this node may have been copied back, so it uses no rights to strict limits until a member confirms them; start one, " +
		"forget those that are lost, or create the file " + datadir.Confirmed.Path(dataDir) + " and restart"
}

// checkOrigin reports whether the store is a copy, and whether an operator has vouched for it.
func (n *Node) checkOrigin() (copied, confirmed bool, err error) {
	confirmed = datadir.Confirmed.IsIn(n.options.DataDir)
	copied, err = n.isCopy()
	return copied, confirmed, err
}

// isCopy reports whether the store was copied or restored since this node got its rights.
func (n *Node) isCopy() (bool, error) {
	dir := n.options.DataDir
	has, err := replica.HasRights(n.store, n.id.node)
	if err != nil {
		return false, err
	}
	confirmed := datadir.Confirmed.Path(dir)
	if _, err := os.Stat(confirmed); err == nil {
		n.log.Warn("an operator has confirmed that no other process uses the rights of this node to strict limits")
		has = false
	} else if !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	if !has {
		if err := errors.Join(datadir.WriteOrigin(dir), unlessMissing(os.Remove(confirmed))); err != nil {
			n.log.Warn("cannot mark the data directory as the original: after a restart, this node may have no rights to strict limits", "error",
				err)
		}
		return false, nil
	}
	original, err := datadir.IsOriginal(dir)
	return !original, err
}

// dropOrigin makes the next start treat the data directory as a copy.
func (n *Node) dropOrigin() {
	if err := datadir.DropOrigin(n.options.DataDir); err != nil {
		n.log.Error("cannot mark the data directory as restored: delete its file origin before the next start", "error", err)
	}
}

func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

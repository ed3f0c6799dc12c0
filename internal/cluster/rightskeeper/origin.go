package rightskeeper

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/format/shell"
	"github.com/openclaw/clawd/storage"
)

// noRights explains how to get the rights back.
func noRights(dataDir string) string {
	return "this node has no rights to strict limits, because its data directory was copied or restored; " +
		"if no other process uses the original, " + confirmation(dataDir)
}

// unconfirmedRights explains why a node that has started alone uses no rights.
func unconfirmedRights(dataDir string) string {
	return "files of this node may have been copied back, so it uses no rights to strict limits until a member confirms them; start one, " +
		"forget those that are lost, or " + confirmation(dataDir)
}

func confirmation(dataDir string) string {
	return "run 'clawd data confirm --data-dir " + shell.Quote(datadir.Absolute(dataDir)) + "' on this node, and restart it"
}

// IsCopy reports whether the store was copied or restored since this node got its rights. It uses up an operator's confirmation.
func IsCopy(dir string, store *storage.Store, self crdt.NodeID, log *slog.Logger) (bool, error) {
	has, err := replica.HasRights(store, self)
	if err != nil {
		return false, err
	}
	confirmed := datadir.Confirmed.Path(dir)
	if _, err := os.Stat(confirmed); err == nil {
		log.Warn("an operator has confirmed that no other process uses the rights of this node to strict limits")
		has = false
	} else if !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	if !has {
		if err := errors.Join(datadir.WriteOrigin(dir), datadir.Confirmed.Remove(dir)); err != nil {
			log.Warn("cannot mark the data directory as the original: after a restart, this node may have no rights to strict limits", "error",
				err)
		}
		return false, nil
	}
	original, err := datadir.IsOriginal(dir)
	return !original, err
}

// DropOrigin makes the next start treat the data directory as a copy.
func DropOrigin(dir string, log *slog.Logger) {
	if err := datadir.DropOrigin(dir); err != nil {
		log.Error("cannot mark the data directory as restored: give this node an empty data directory before its next start", "error", err)
	}
}

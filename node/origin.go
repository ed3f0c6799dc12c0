package node

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/openclaw/clawd/internal/feature/replica"
)

// A node has rights to strict limits, and its store tells which it has used. A process on a copy of the
// store, or on a restored backup, must not use them again. The origin file therefore contains the
// identity of itself and of the store's directory in the file system, which a copy does not have.
//
// Files that are copied back in place, or a snapshot of the block device, keep that identity. A peer can tell those from the original,
// so a node in a cluster also waits for one after each start. If none answers, the node relies on its seal: each process rewrites one
// file and notes its time of change in another. A copy changes that time; a snapshot does not.

func originFile(dataDir string) string { return filepath.Join(dataDir, "origin") }

// originWithoutIdentity is the origin file of the releases up to 0.5.0 on macOS and Windows. The
// first start of a later release takes such a directory for the original.
const originWithoutIdentity = "false true\n"

func startFile(dataDir string) string { return filepath.Join(dataDir, "origin.start") }
func sealFile(dataDir string) string  { return filepath.Join(dataDir, "origin.seal") }

// writeSeal seals a data directory for a run. The start file differs in each, so that no tool skips it when it copies old files back.
func writeSeal(dir, run string) error {
	if err := writeSynced(startFile(dir), run); err != nil {
		return err
	}
	changed, err := changeTimeOf(startFile(dir))
	if errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	if err != nil {
		return err
	}
	return writeSynced(sealFile(dir), changed)
}

func writeSynced(path, text string) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Sync(), f.Close())
}

// sealIntact reports whether nothing has touched the start file since the last process wrote it.
func sealIntact(dir string) bool {
	noted, err := os.ReadFile(sealFile(dir))
	if err != nil {
		return false
	}
	changed, err := changeTimeOf(startFile(dir))
	return err == nil && changed == string(noted)
}

// confirmedFile is created by an operator who confirms that no other process uses the rights of a
// restored data directory.
func confirmedFile(dataDir string) string { return filepath.Join(dataDir, "origin.confirmed") }

// noRights explains how to get the rights back.
func noRights(dataDir string) string {
	return "this node has no rights to strict limits, because its data directory was copied or restored; " +
		"if no other process uses the original, create the file " + confirmedFile(dataDir) + " and restart"
}

// unconfirmedRights explains why a node that has started alone uses no rights.
func unconfirmedRights(dataDir string) string {
	return "files of this node may have been copied back, so it uses no rights to strict limits until a member confirms them; start one, " +
		"forget those that are lost, or create the file " + confirmedFile(dataDir) + " and restart"
}

// checkOrigin reports whether the store is a copy, and whether an operator has vouched for it.
func (n *Node) checkOrigin() (copied, confirmed bool, err error) {
	_, err = os.Stat(confirmedFile(n.options.DataDir))
	confirmed = err == nil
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
	confirmed := confirmedFile(dir)
	if _, err := os.Stat(confirmed); err == nil {
		n.log.Warn("an operator has confirmed that no other process uses the rights of this node to strict limits")
		has = false
	} else if !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	if !has {
		if err := errors.Join(writeOrigin(dir), unlessMissing(os.Remove(confirmed))); err != nil {
			n.log.Warn("cannot mark the data directory as the original: after a restart, this node may have no rights to strict limits", "error",
				err)
		}
		return false, nil
	}
	text, err := os.ReadFile(originFile(dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	if string(text) == originWithoutIdentity {
		return false, writeOrigin(dir)
	}
	want, err := originOf(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	return strings.TrimSpace(string(text)) != want, err
}

// dropOrigin makes the next start treat the data directory as a copy.
func (n *Node) dropOrigin() {
	f, err := os.OpenFile(originFile(n.options.DataDir), os.O_WRONLY|os.O_TRUNC, 0)
	if err == nil {
		err = errors.Join(f.Sync(), f.Close())
	}
	if err := unlessMissing(err); err != nil {
		n.log.Error("cannot mark the data directory as restored: delete its file origin before the next start", "error", err)
	}
}

func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func writeOrigin(dir string) error {
	f, err := os.OpenFile(originFile(dir), os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	text, err := originOf(dir)
	if err == nil {
		_, err = f.WriteString(text + "\n")
	}
	return errors.Join(err, f.Sync(), f.Close())
}

func originOf(dir string) (string, error) {
	file, err := identityOf(originFile(dir))
	if err != nil {
		return "", err
	}
	store, err := identityOf(storeDir(dir))
	return file + " " + store, err
}

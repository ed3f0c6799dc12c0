package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// A node has rights to strict limits, and its store tells which it has used. A process on a copy of the
// store, or on a restored backup, must not use them again. The origin file therefore contains the
// identity of itself and of the store's directory in the file system, which a copy does not have.
//
// Files that are copied back in place, or a snapshot of the block device, keep that identity. A peer can tell those from the original,
// so a node in a cluster also waits for one after each start. If none answers, the node relies on its seal: each process rewrites one
// file and notes its time of change in another. A copy changes that time; a snapshot does not.

func originFile(dataDir string) string { return filepath.Join(dataDir, "origin") }

func startFile(dataDir string) string { return filepath.Join(dataDir, "origin.start") }
func sealFile(dataDir string) string  { return filepath.Join(dataDir, "origin.seal") }

// WriteSeal seals a data directory for a run. The start file differs in each, so that no tool skips it when it copies old files back.
func WriteSeal(dir, run string) error {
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

// SealIntact reports whether nothing has touched the start file since the last process wrote it.
func SealIntact(dir string) bool {
	noted, err := os.ReadFile(sealFile(dir))
	if err != nil {
		return false
	}
	changed, err := changeTimeOf(startFile(dir))
	return err == nil && changed == string(noted)
}

// IsOriginal reports whether the origin file describes this data directory.
func IsOriginal(dir string) (bool, error) {
	text, err := os.ReadFile(originFile(dir))
	if err := unlessMissing(err); err != nil {
		return false, err
	}
	if string(text) == originWithoutIdentity {
		return true, WriteOrigin(dir)
	}
	want, err := originOf(dir)
	return err == nil && strings.TrimSpace(string(text)) == want, unlessMissing(err)
}

// DropOrigin makes the next start treat the data directory as a copy.
func DropOrigin(dir string) error {
	f, err := os.OpenFile(originFile(dir), os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return unlessMissing(err)
	}
	return errors.Join(f.Sync(), f.Close())
}

func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// WriteOrigin marks the data directory as the original.
func WriteOrigin(dir string) error {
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
	store, err := identityOf(Store(dir))
	return file + " " + store, err
}

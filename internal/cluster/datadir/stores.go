package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/openclaw/clawd/storage"
)

// Store returns the directory of the store.
func Store(dataDir string) string { return filepath.Join(dataDir, "store") }

// Loading returns the directory in which a rebuild prepares the next store.
func Loading(dataDir string) string { return Store(dataDir) + ".loading" }

// FinishRebuild puts a loaded store in the place of one that was set aside, also after a crash.
func FinishRebuild(dataDir string) error {
	if _, err := os.Stat(Store(dataDir)); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := os.Rename(Loading(dataDir), Store(dataDir)); err != nil {
		return unlessMissing(err)
	}
	return storage.SyncDir(dataDir)
}

const asidePrefix = "store.set-aside-"

// SetAside renames the store so that nothing of it is lost, and returns the new name.
func SetAside(dataDir string, now time.Time) (string, error) {
	for stamp := now.Unix(); ; stamp++ { // a restore and a rebuild can follow each other within a second
		aside := filepath.Join(dataDir, fmt.Sprint(asidePrefix, stamp))
		_, err := os.Lstat(aside)
		if errors.Is(err, fs.ErrNotExist) {
			return aside, os.Rename(Store(dataDir), aside)
		}
		if err != nil {
			return "", err
		}
	}
}

// Aside describes the stores that were set aside.
type Aside struct {
	Stores int
	Bytes  uint64
	// Crowded reports that they take more than the free space. No further store is then set aside
	// automatically, so that repeated failures cannot fill the disk.
	Crowded bool
}

// MeasureAside leaves out the files that it cannot see; an operator may be removing them.
func MeasureAside(dataDir string) (a Aside) {
	stores, _ := storesAside(dataDir)
	for _, store := range stores {
		a.Stores++
		files, _ := os.ReadDir(store)
		for _, file := range files {
			if info, err := file.Info(); err == nil {
				a.Bytes += uint64(info.Size())
			}
		}
	}
	if a.Stores > 0 {
		free, err := storage.FreeBytes(dataDir)
		a.Crowded = err != nil || a.Bytes > free
	}
	return a
}

func storesAside(dataDir string) (stores []string, err error) {
	entries, err := os.ReadDir(dataDir)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), asidePrefix) {
			stores = append(stores, filepath.Join(dataDir, e.Name()))
		}
	}
	return stores, err
}

// DeleteAside deletes the stores that were set aside.
func DeleteAside(dataDir string) error {
	stores, err := storesAside(dataDir)
	for _, store := range stores {
		err = errors.Join(err, os.RemoveAll(store))
	}
	return err
}

// Warning returns the text for the status, or "".
func (a Aside) Warning() string {
	if a.Stores == 0 {
		return ""
	}
	return fmt.Sprintf("stores that were set aside (%d) take %.1f MiB: when you no longer need them, "+
		"delete them with 'clawd data prune' on this node", a.Stores, float64(a.Bytes)/(1<<20))
}

// Absolute returns the absolute form of a path, or the path itself if the working directory is unknown.
func Absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}

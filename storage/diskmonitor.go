package storage

import (
	"errors"
	"fmt"
	"runtime"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// DiskState is the result of one check.
type DiskState struct {
	Free, Total uint64
	Level       DiskLevel
	Ballast     bool // the ballast file exists
}

// DiskMonitor checks the free space of a data directory and maintains its ballast. It has no
// ticker: the owner calls Check every few seconds. It is safe for concurrent use.
type DiskMonitor struct {
	dir    string
	fs     vfs.FS
	limits DiskLimits

	mu    sync.Mutex
	level DiskLevel
}

// NewDiskMonitor returns a DiskMonitor for the directory of a store.
func NewDiskMonitor(dir string, limits DiskLimits) *DiskMonitor {
	return &DiskMonitor{dir: dir, fs: vfs.Default, limits: limits.withDefaults()}
}

// Check reads the free space and determines the level. It creates the ballast at level OK and
// deletes it at level critical. The level is computed as if the ballast existed, so that
// deleting it does not raise the level.
//
// After an error, the state contains the level of the last check.
func (w *DiskMonitor) Check() (DiskState, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	free, total, err := diskUsage(w.fs, w.dir)
	if err != nil {
		return DiskState{Level: w.level}, err
	}
	want := w.limits.ballastBytes(total)
	have := w.ballastLocked(want)
	usable := free
	if !have {
		usable -= min(usable, want)
	}
	w.level = w.limits.Level(w.level, usable, total)
	switch {
	case w.level == DiskCritical && have:
		err = w.releaseLocked()
		have = err != nil
	case w.level == DiskOK && !have && want > 0:
		err = w.createLocked(want)
		have = err == nil
	}
	return DiskState{Free: free, Total: total, Level: w.level, Ballast: have}, err
}

// ReleaseBallast deletes the ballast at once. Call it in Options.OnDiskFull.
func (w *DiskMonitor) ReleaseBallast() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.releaseLocked()
}

// ballastName is a file in the data directory that Pebble ignores.
const ballastName = "BALLAST"

func (w *DiskMonitor) ballastPath() string { return w.fs.PathJoin(w.dir, ballastName) }

// ballastLocked reports whether there is a ballast. It deletes one that is much larger than wanted, which other limits have left.
func (w *DiskMonitor) ballastLocked(want uint64) bool {
	info, err := w.fs.Stat(w.ballastPath())
	if err == nil && uint64(info.Size()) > 2*want {
		return w.releaseLocked() != nil
	}
	return err == nil
}

func (w *DiskMonitor) releaseLocked() error {
	if err := removeIfExists(w.fs, w.ballastPath()); err != nil {
		return fmt.Errorf("storage: delete the ballast: %w", err)
	}
	return nil
}

// createLocked writes the ballast under a temporary name, because an incomplete ballast would
// look complete.
func (w *DiskMonitor) createLocked(size uint64) (err error) {
	part := w.ballastPath() + ".part"
	defer func() {
		if err != nil {
			err = fmt.Errorf("storage: create the ballast: %w", errors.Join(err, removeIfExists(w.fs, part)))
		}
	}()
	if err := allocateFile(w.fs, part, size); err != nil {
		return err
	}
	return w.fs.Rename(part, w.ballastPath())
}

// preallocates reports whether vfs.File.Preallocate is implemented.
const preallocates = runtime.GOOS == "linux"

// allocateFile creates a file that occupies size bytes of the disk. If the file system can
// preallocate them, it writes only the last byte: writing as many zeros would delay commits by
// a tenth of a second, or half a second on a small machine.
func allocateFile(fsys vfs.FS, path string, size uint64) (err error) {
	f, err := fsys.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if preallocates && f.Preallocate(0, int64(size)) == nil {
		_, err = f.WriteAt([]byte{0}, int64(size)-1)
	} else {
		err = writeZeros(f, size)
	}
	if err != nil {
		return err
	}
	return f.Sync()
}

func writeZeros(f vfs.File, size uint64) error {
	for left := size; left > 0; {
		zeros := make([]byte, min(left, 1<<20)) // allocated for each call, because Write may change its argument
		if _, err := f.Write(zeros); err != nil {
			return err
		}
		left -= uint64(len(zeros))
	}
	return nil
}

package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// failStopFS is the file system that Pebble uses. Pebble cannot continue after a failed write
// of its log or manifest and expects the process to exit: it panics with locks held, or unlocks
// a mutex twice. With failStopFS the process continues and decides for itself:
//
//   - failStopFS hides such a failure from Pebble and marks the engine as failed. The engine
//     checks this after every call and returns the error to its caller.
//   - From then on the disk does not change, although Pebble's writes appear to succeed.
//     Otherwise, background work could sync again successfully (kernels report lost pages only
//     once) and delete the log of writes that never reached the disk.
//   - While the engine is opened or closed, this also applies to tables, because Pebble retries
//     writing its memtables until it succeeds.
//
// The directory thus stays as a crash at the moment of the failure would leave it.
//
// The first sync of a new manifest also syncs the directory. Pebble does this only together
// with the marker that points to the manifest. A crash in between could keep the marker and
// lose the manifest, because a file system may persist two names of a directory in any order.
type failStopFS struct {
	vfs.FS
	dir     string // of the store; writes to other directories, such as a backup, are not critical
	failure *failure
	events  *events
}

// tableRetryDelay slows down Pebble's retries of a failed table write, which have no pause of
// their own.
const tableRetryDelay = 100 * time.Millisecond

// isCritical reports whether Pebble cannot recover from a failed write of this file.
func (f *failStopFS) isCritical(name string) bool {
	base := f.PathBase(name)
	return f.PathDir(name) == f.dir &&
		(isLog(base) || strings.HasPrefix(base, "MANIFEST-") || strings.HasPrefix(base, "marker."))
}

func isLog(name string) bool { return strings.HasSuffix(name, ".log") }

func isTable(name string) bool {
	return strings.HasSuffix(name, ".sst") || strings.HasSuffix(name, ".blob")
}

func (f *failStopFS) openForWriting(name string, open func() (vfs.File, error)) (vfs.File, error) {
	critical := f.isCritical(name)
	failed := f.failure.err()
	if isTable(name) && (failed != nil || f.events.recentlyFailed()) {
		time.Sleep(tableRetryDelay)
	}
	if failed != nil {
		if !critical && !(isTable(name) && f.failure.unarmed()) {
			return nil, failed
		}
		return &failStopFile{File: discardFile{}, fs: f, name: name, critical: true}, nil
	}
	file, err := open()
	if err != nil {
		if !critical {
			return nil, err
		}
		f.failure.set(fmt.Errorf("create %s: %w", name, err))
		file = discardFile{}
	}
	unnamed := critical && strings.HasPrefix(f.PathBase(name), "MANIFEST-")
	return &failStopFile{File: file, fs: f, name: name, critical: critical, nameUnsynced: unnamed}, nil
}

func (f *failStopFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return f.openForWriting(name, func() (vfs.File, error) { return f.FS.Create(name, category) })
}

func (f *failStopFS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return f.openForWriting(name, func() (vfs.File, error) { return f.FS.OpenReadWrite(name, category, opts...) })
}

func (f *failStopFS) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return f.openForWriting(newname, func() (vfs.File, error) { return f.FS.ReuseForWrite(oldname, newname, category) })
}

// OpenDir returns the directory that Pebble syncs to persist the names of logs and manifests.
func (f *failStopFS) OpenDir(name string) (vfs.File, error) {
	file, err := f.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return &failStopFile{File: file, fs: f, name: name, critical: name == f.dir}, nil
}

// Link fails on Windows, where no name of a file can be deleted while Pebble has the file open. A checkpoint then copies its tables.
func (f *failStopFS) Link(oldname, newname string) error {
	if runtime.GOOS == "windows" {
		return errors.ErrUnsupported
	}
	return f.mutate(func() error { return f.FS.Link(oldname, newname) })
}

func (f *failStopFS) Remove(name string) error {
	return f.mutate(func() error { return f.FS.Remove(name) })
}

func (f *failStopFS) RemoveAll(name string) error {
	return f.mutate(func() error { return f.FS.RemoveAll(name) })
}

func (f *failStopFS) Rename(oldname, newname string) error {
	return f.mutate(func() error { return f.FS.Rename(oldname, newname) })
}

func (f *failStopFS) MkdirAll(dir string, perm os.FileMode) error {
	return f.mutate(func() error { return f.FS.MkdirAll(dir, perm) })
}

// mutate runs an operation whose failure Pebble can handle.
func (f *failStopFS) mutate(do func() error) error {
	if err := f.failure.err(); err != nil {
		return err
	}
	return do()
}

func (f *failStopFS) Unwrap() vfs.FS { return f.FS }

// failStopFile is a file open for writing, or a directory.
type failStopFile struct {
	vfs.File
	fs           *failStopFS
	name         string
	critical     bool // hide failures from Pebble
	nameUnsynced bool // the directory entry is not durable yet; only the single writer of the file uses this
}

func (f *failStopFile) Write(p []byte) (int, error) {
	return writeResult(p, f.attempt("write", func() error { _, err := f.File.Write(p); return err }))
}

func (f *failStopFile) WriteAt(p []byte, off int64) (int, error) {
	return writeResult(p, f.attempt("write", func() error { _, err := f.File.WriteAt(p, off); return err }))
}

// writeResult reports a write to Pebble as complete or failed, never as partial.
func writeResult(p []byte, err error) (int, error) {
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

// Preallocate ignores a lack of disk space: a log preallocates more than it needs yet. A write
// that needs the space reports the error and is retried after the ballast has been released.
func (f *failStopFile) Preallocate(offset, length int64) error {
	return f.attempt("preallocate", func() error {
		if err := f.File.Preallocate(offset, length); !errors.Is(err, syscall.ENOSPC) {
			return err
		}
		return nil
	})
}

func (f *failStopFile) Sync() error {
	return f.attempt("sync", func() error {
		if err := f.File.Sync(); err != nil || !f.nameUnsynced {
			return err
		}
		f.nameUnsynced = false
		return syncDir(f.fs.FS, f.fs.dir)
	})
}

func (f *failStopFile) SyncData() error { return f.attempt("sync", f.File.SyncData) }

func (f *failStopFile) SyncTo(length int64) (fullSync bool, err error) {
	err = f.attempt("sync", func() error { fullSync, err = f.File.SyncTo(length); return err })
	return fullSync, err
}

func (f *failStopFile) Stat() (info vfs.FileInfo, err error) {
	err = f.attempt("stat", func() error { info, err = f.File.Stat(); return err })
	if info == nil {
		info = emptyInfo{} // Pebble does not handle a missing FileInfo
	}
	return info, err
}

// Close also closes the file of a failed engine, so that no descriptor leaks.
func (f *failStopFile) Close() error { return f.result("close", f.File.Close()) }

// attempt runs an operation on the disk unless the engine has failed.
func (f *failStopFile) attempt(verb string, op func() error) error {
	if err := f.fs.failure.err(); err != nil {
		return f.result(verb, err)
	}
	return f.result(verb, op())
}

// result returns what Pebble sees of an error: nothing, if the file is critical.
func (f *failStopFile) result(verb string, err error) error {
	if err == nil || !f.critical {
		return err
	}
	f.fs.failure.set(fmt.Errorf("%s %s: %w", verb, f.name, err))
	return nil
}

// discardFile replaces a critical file that could not be created.
type discardFile struct{ vfs.File }

func (discardFile) Write(p []byte) (int, error)            { return len(p), nil }
func (discardFile) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }
func (discardFile) Preallocate(int64, int64) error         { return nil }
func (discardFile) Sync() error                            { return nil }
func (discardFile) SyncData() error                        { return nil }
func (discardFile) SyncTo(int64) (bool, error)             { return true, nil }
func (discardFile) Stat() (vfs.FileInfo, error)            { return emptyInfo{}, nil }
func (discardFile) Close() error                           { return nil }
func (discardFile) Fd() uintptr                            { return vfs.InvalidFd }

// emptyInfo is the FileInfo of a file that cannot be inspected.
type emptyInfo struct{}

func (emptyInfo) Name() string           { return "" }
func (emptyInfo) Size() int64            { return 0 }
func (emptyInfo) Mode() fs.FileMode      { return 0 }
func (emptyInfo) ModTime() time.Time     { return time.Time{} }
func (emptyInfo) IsDir() bool            { return false }
func (emptyInfo) Sys() any               { return nil }
func (emptyInfo) DeviceID() vfs.DeviceID { return vfs.DeviceID{} }

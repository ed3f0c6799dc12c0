package storage

import (
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// thriftyFS neither preallocates space nor reuses logs on a disk that has little space. Each manual
// compaction begins a new log, and Pebble keeps several logs of the size of a memtable. So the
// compactions that should free a full disk would use up its reserve.
type thriftyFS struct {
	vfs.FS
	dir string
	// scrubbing also ends the reuse of logs, since a reused log keeps the end of its old content.
	scrubbing *atomic.Bool
}

// preallocationShare is how many times a preallocation must fit into the free space.
const preallocationShare = 16

// Create implements vfs.FS.
func (fs thriftyFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.wrap(fs.FS.Create(name, category))
}

// lacksRoomFor reports whether the disk cannot spare some bytes that hold no data.
func (fs thriftyFS) lacksRoomFor(bytes uint64) bool {
	free, _, err := diskUsage(fs.FS, fs.dir)
	return err == nil && free/preallocationShare < bytes
}

func (fs thriftyFS) reusesLogs() bool { return !fs.scrubbing.Load() && !fs.lacksRoomFor(memTableBytes) }

// ReuseForWrite implements vfs.FS, whose contract allows a new file in place of the old file.
func (fs thriftyFS) ReuseForWrite(old, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if fs.reusesLogs() {
		return fs.wrap(fs.FS.ReuseForWrite(old, name, category))
	}
	if err := fs.Remove(old); err != nil {
		return nil, err
	}
	return fs.Create(name, category)
}

// Unwrap implements vfs.FS.
func (fs thriftyFS) Unwrap() vfs.FS { return fs.FS }

func (fs thriftyFS) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return thriftyFile{f, fs}, nil
}

type thriftyFile struct {
	vfs.File
	fs thriftyFS
}

// Preallocate implements vfs.File.
func (f thriftyFile) Preallocate(offset, length int64) error {
	if f.fs.lacksRoomFor(uint64(length)) {
		return nil
	}
	return f.File.Preallocate(offset, length)
}

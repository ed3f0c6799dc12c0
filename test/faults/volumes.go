package faults

import (
	"io/fs"
	"path/filepath"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// volumeBytes is the size that a limited volume reports.
const volumeBytes = 1 << 30

// Volumes makes directories look like nearly full volumes to all stores of the process. The free
// space follows the files of the directory. No write fails, because a node must stop before that.
type Volumes struct {
	vfs.FS
	mu   sync.Mutex
	room map[string]int64 // for the files of a directory
}

// MountVolumes replaces the default file system of the process. Call it before any store opens.
func MountVolumes() *Volumes {
	v := &Volumes{FS: vfs.Default, room: make(map[string]int64)}
	vfs.Default = v
	return v
}

// Fill acts like another program that takes all but some bytes of a directory's volume.
func (v *Volumes) Fill(dir string, free int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.room[dir] = bytesIn(dir) + free
}

// Free undoes Fill.
func (v *Volumes) Free(dir string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.room, dir)
}

// GetDiskUsage implements vfs.FS.
func (v *Volumes) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for dir, room := range v.room {
		if path == dir || strings.HasPrefix(path, dir+string(filepath.Separator)) {
			free := uint64(max(0, room-bytesIn(dir)))
			return vfs.DiskUsage{AvailBytes: free, TotalBytes: volumeBytes, UsedBytes: volumeBytes - free}, nil
		}
	}
	return v.FS.GetDiskUsage(path)
}

// bytesIn leaves out the files that disappear meanwhile.
func bytesIn(dir string) (sum int64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, _ error) error {
		if info != nil {
			sum += info.Size()
		}
		return nil
	})
	return sum
}

package storage

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// shrinkingDisk is a file system whose preallocations take its free space.
type shrinkingDisk struct {
	vfs.FS
	free uint64
}

func (d *shrinkingDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: d.free}, nil
}

type shrinkingFile struct {
	vfs.File
	disk *shrinkingDisk
}

func (f shrinkingFile) Preallocate(_, length int64) error {
	f.disk.free -= uint64(length)
	return nil
}

func TestPreallocationLeavesTheReserveOfADisk(t *testing.T) {
	disk := &shrinkingDisk{free: 320 << 20}
	f := thriftyFile{shrinkingFile{disk: disk}, thriftyFS{FS: disk}}
	for range 20 {
		if err := f.Preallocate(0, 16<<20); err != nil {
			t.Fatal(err)
		}
	}
	if disk.free != 240<<20 {
		t.Errorf("%d MiB are free, want 240", disk.free>>20)
	}
}

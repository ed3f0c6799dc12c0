package storage

import (
	"strings"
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

func TestReclaimFreesTheLogsOfANearlyFullDisk(t *testing.T) {
	disk := &shrinkingDisk{FS: vfs.NewMem(), free: 64 << 20}
	s, err := OpenPebble(testDir, Options{FS: disk})
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		put(t, s.engine, []byte("x"), make([]byte, 4<<20))
	}
	if err := firstError(s.Reclaim(t.Context()), s.Close()); err != nil {
		t.Fatal(err)
	}
	names, err := disk.List(testDir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		info, err := disk.Stat(disk.PathJoin(testDir, name))
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasSuffix(name, ".log") && info.Size() > 1<<20 {
			t.Errorf("%s has %d bytes", name, info.Size())
		}
	}
}

package storage

import (
	"errors"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func TestDiskLevel(t *testing.T) {
	const total = 1000
	for _, c := range []struct {
		was  DiskLevel
		free uint64
		want DiskLevel
	}{
		{DiskOK, 1000, DiskOK},
		{DiskOK, 100, DiskOK},
		{DiskOK, 99, DiskLow},
		{DiskLow, 100, DiskLow}, // hysteresis
		{DiskLow, 119, DiskLow},
		{DiskLow, 120, DiskOK},
		{DiskLow, 50, DiskLow},
		{DiskLow, 49, DiskCritical},
		{DiskOK, 49, DiskCritical},
		{DiskCritical, 59, DiskCritical},
		{DiskCritical, 60, DiskLow},
		{DiskCritical, 1000, DiskOK},
		{DiskCritical, 0, DiskCritical},
	} {
		if got := (DiskLimits{ReserveBytes: -1}).Level(c.was, c.free, total); got != c.want {
			t.Errorf("%v with %d of %d free: %v, want %v", c.was, c.free, total, got, c.want)
		}
	}
	if got := (DiskLimits{ReserveBytes: -1}).Level(DiskCritical, 0, 0); got != DiskOK {
		t.Errorf("a disk of unknown size: %v", got)
	}
	if got := (DiskLimits{Low: 0.5, Critical: 0.4, ReserveBytes: -1}).Level(DiskOK, 450, total); got != DiskLow {
		t.Errorf("own watermarks: %v", got)
	}
}

// On a small disk, the data in memory needs a larger fraction of the space.
func TestReserveBytesOnSmallDisks(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		free, total uint64
		want        DiskLevel
	}{
		{95, 600, DiskCritical},
		{100, 600, DiskLow},
		{120, 600, DiskOK},
		{19, 100, DiskCritical}, // at most a fifth
		{25, 100, DiskOK},
		{5001, 100_000, DiskLow}, // fractions apply to a large disk
		{10_000, 100_000, DiskOK},
	} {
		if got := (DiskLimits{}).Level(DiskOK, c.free*mib, c.total*mib); got != c.want {
			t.Errorf("%d of %d MiB free: %v, want %v", c.free, c.total, got, c.want)
		}
	}
}

func TestDiskMonitorMaintainsTheBallast(t *testing.T) {
	const mb = 1 << 20
	fsys := vfs.NewMem()
	if err := fsys.MkdirAll(testDir, 0o755); err != nil {
		t.Fatal(err)
	}
	w := NewDiskMonitor(testDir, DiskLimits{BallastBytes: 3 * mb, ReserveBytes: -1})
	w.fs = fsys
	for i, c := range []struct {
		free    uint64 // MB of 1000
		level   DiskLevel
		ballast bool
	}{
		{500, DiskOK, true},       // created
		{90, DiskLow, true},       // retained
		{40, DiskCritical, false}, // deleted
		{43, DiskCritical, false}, // deleting it does not raise the level
		{62, DiskCritical, false}, // 59 if the ballast existed
		{70, DiskLow, false},      // created only at level OK
		{125, DiskOK, true},       // created again
	} {
		fsys.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: c.free * mb, TotalBytes: 1000 * mb})
		got, err := w.Check()
		want := DiskState{Free: c.free * mb, Total: 1000 * mb, Level: c.level, Ballast: c.ballast}
		if err != nil || got != want {
			t.Errorf("check %d: %+v, %v, want %+v", i, got, err, want)
		}
		size, err := ballastSize(fsys)
		if (err == nil) != c.ballast || c.ballast && size != 3*mb {
			t.Errorf("check %d: a ballast of %d bytes, %v", i, size, err)
		}
	}
	if err := errors.Join(w.ReleaseBallast(), w.ReleaseBallast()); err != nil {
		t.Errorf("release: %v", err)
	}
	if _, err := ballastSize(fsys); err == nil {
		t.Error("the ballast is still there")
	}
}

func ballastSize(fsys vfs.FS) (int64, error) {
	info, err := fsys.Stat(fsys.PathJoin(testDir, ballastName))
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func TestBallastOccupiesDiskSpace(t *testing.T) {
	dir := t.TempDir()
	w := NewDiskMonitor(dir, DiskLimits{Low: 1e-9, Critical: 1e-9, BallastBytes: 3 << 20})
	if got, err := w.Check(); err != nil || !got.Ballast {
		t.Fatalf("%+v, %v", got, err)
	}
	var stat syscall.Stat_t
	if err := syscall.Stat(filepath.Join(dir, ballastName), &stat); err != nil {
		t.Fatal(err)
	}
	const block = 512
	if stat.Size != 3<<20 || stat.Blocks*block < stat.Size {
		t.Errorf("%d bytes, of which %d are on the disk", stat.Size, stat.Blocks*block)
	}
}

func TestBallastOnSmallDisks(t *testing.T) {
	if got := (DiskLimits{}).withDefaults().ballastBytes(100 << 20); got != 2<<20 {
		t.Errorf("a ballast of %d bytes on 100 MiB", got)
	}
	if got := (DiskLimits{BallastBytes: -1}).withDefaults().ballastBytes(1 << 40); got != 0 {
		t.Errorf("a ballast of %d bytes where none is wanted", got)
	}
}

func TestDiskMonitorOnABrokenDisk(t *testing.T) {
	mem := vfs.NewMem()
	mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 500 << 20, TotalBytes: 1000 << 20})
	if err := mem.MkdirAll(testDir, 0o755); err != nil {
		t.Fatal(err)
	}
	writes := &fileFault{err: syscall.ENOSPC, match: kinds(errorfs.OpFileWrite, errorfs.OpFileWriteAt), times: 1}
	writes.from.Store(1)
	usage := &fileFault{err: syscall.EIO, match: kinds(errorfs.OpGetDiskUsage), times: 1}
	w := NewDiskMonitor(testDir, DiskLimits{BallastBytes: 3 << 20})
	w.fs = errorfs.Wrap(mem, errorfs.Any(writes, usage))
	if got, err := w.Check(); !errors.Is(err, syscall.ENOSPC) || got.Ballast || got.Level != DiskOK {
		t.Errorf("a ballast that cannot be written: %+v, %v", got, err)
	}
	if names, err := mem.List(testDir); err != nil || len(names) != 0 {
		t.Errorf("left behind: %v, %v", names, err)
	}
	if got, err := w.Check(); err != nil || !got.Ballast {
		t.Errorf("the next check: %+v, %v", got, err)
	}
	usage.from.Store(1)
	if _, err := w.Check(); !errors.Is(err, syscall.EIO) {
		t.Errorf("no usage: %v", err)
	}
}

func TestDiskUsageOfARealDisk(t *testing.T) {
	free, total, err := diskUsage(vfs.Default, t.TempDir())
	if err != nil || total == 0 || free > total {
		t.Errorf("%d of %d bytes, %v", free, total, err)
	}
	if _, _, err := diskUsage(vfs.Default, filepath.Join(t.TempDir(), "none")); err == nil {
		t.Error("a missing directory has a disk usage")
	}
}

func TestABallastOfEarlierLimitsShrinks(t *testing.T) {
	dir := t.TempDir()
	for _, size := range []int64{64 << 10, 4 << 10} {
		limits := DiskLimits{Low: 1e-9, Critical: 1e-9, ReserveBytes: -1, BallastBytes: size}
		if _, err := NewDiskMonitor(dir, limits).Check(); err != nil {
			t.Fatal(err)
		}
		if info, err := vfs.Default.Stat(vfs.Default.PathJoin(dir, ballastName)); err != nil || info.Size() != size {
			t.Errorf("the ballast is %+v, want %d bytes: %v", info, size, err)
		}
	}
}

package storage

import (
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// The name of a manifest is durable before a marker points to it. A crash shows the difference
// only once in a thousand times, so the test checks the order.
func TestManifestNameIsSyncedBeforeItsMarker(t *testing.T) {
	var ops []errorfs.Op
	record := errorfs.InjectorFunc(func(op errorfs.Op) error {
		switch op.Kind {
		case errorfs.OpCreate, errorfs.OpFileSync:
			ops = append(ops, op)
		}
		return nil
	})
	mustClose(t, mustOpen(t, smallOptions(errorfs.Wrap(vfs.NewMem(), record))))
	written, named := false, false
	for _, op := range ops {
		switch {
		case op.Kind == errorfs.OpFileSync && strings.Contains(op.Path, "/MANIFEST-"):
			written = true
		case op.Kind == errorfs.OpFileSync && op.Path == testDir:
			named = named || written
		case op.Kind == errorfs.OpCreate && strings.Contains(op.Path, "marker.manifest"):
			if !named {
				t.Fatalf("the marker is made before the manifest has a durable name: %v", ops)
			}
			return
		}
	}
	t.Fatalf("no marker was made: %v", ops)
}

// A log may preallocate more space than the disk has left, because only later writes need it.
// Any other error means that the disk is broken.
func TestPreallocateIgnoresAFullDisk(t *testing.T) {
	for cause, fails := range map[error]bool{syscall.ENOSPC: false, syscall.EIO: true} {
		disk := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFilePreallocate {
				return cause
			}
			return nil
		}))
		f := &failStopFS{FS: disk, dir: testDir, failure: &failure{}, events: &events{}}
		if err := f.MkdirAll(testDir, 0o700); err != nil {
			t.Fatal(err)
		}
		log, err := f.Create(testDir+"/000004.log", vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if err := log.Preallocate(0, 1<<30); err != nil {
			t.Errorf("%v: the engine received %v", cause, err)
		}
		if failed := f.failure.err() != nil; failed != fails {
			t.Errorf("%v: failed is %v, want %v", cause, failed, fails)
		}
		if err := log.Close(); err != nil {
			t.Error(err)
		}
	}
}

// Pebble receives errors of files that are not critical; files outside the directory are never
// critical.
func TestCriticalFiles(t *testing.T) {
	f := &failStopFS{FS: vfs.NewMem(), dir: testDir}
	for name, want := range map[string]bool{
		testDir + "/000004.log":                             true,
		testDir + "/MANIFEST-000001":                        true,
		testDir + "/marker.manifest.000001.MANIFEST-000001": true,
		testDir + "/000005.sst":                             false,
		testDir + "/OPTIONS-000003":                         false,
		"/backup/data/000004.log":                           false,
		"/backup/MANIFEST-000001":                           false,
	} {
		if got := f.isCritical(name); got != want {
			t.Errorf("vital(%s) = %v", name, got)
		}
	}
}

// failStopFS and the checks for damage know the files of Pebble by their names.
func TestFilesOfPebbleHaveKnownNames(t *testing.T) {
	disk := vfs.NewMem()
	s := mustOpen(t, smallOptions(disk))
	commit(t, s, true, func(b *Batch) { b.PutVector(1, Vector{Seq: 1}) })
	mustClose(t, s)
	names, err := disk.List(testDir)
	if err != nil {
		t.Fatal(err)
	}
	f := &failStopFS{FS: disk, dir: testDir}
	for _, name := range names {
		harmless := name == "LOCK" || strings.HasPrefix(name, "OPTIONS-")
		if !harmless && !isTable(name) && !f.isCritical(disk.PathJoin(testDir, name)) {
			t.Errorf("Pebble has written the unknown file %s", name)
		}
	}
}

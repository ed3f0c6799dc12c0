package storage

import (
	"errors"
	"io/fs"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// slowFreeingFS blocks the call that frees the blocks of a deleted file until release is closed. As in the kernel, that call is
// Remove, or Close if the file is open.
type slowFreeingFS struct {
	vfs.FS
	open    atomic.Int32
	release chan struct{}
}

func (f *slowFreeingFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(name, opts...)
	if err != nil {
		return nil, err
	}
	f.open.Add(1)
	return slowFreeingFile{file, f}, nil
}

func (f *slowFreeingFS) Remove(name string) error {
	if f.open.Load() == 0 {
		<-f.release
	}
	return f.FS.Remove(name)
}

type slowFreeingFile struct {
	vfs.File
	fs *slowFreeingFS
}

func (f slowFreeingFile) Close() error {
	<-f.fs.release
	f.fs.open.Add(-1)
	return f.File.Close()
}

// The test deadlocks if the commit that releases a retained log waits until its blocks are freed.
func TestCommitDoesNotWaitForTheDeletionOfALog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const first, second = "000001.log", "000002.log"
		disk := &slowFreeingFS{FS: vfs.NewMem(), release: make(chan struct{})}
		if err := writeFile(disk, first, []byte("record 0")); err != nil {
			t.Fatal(err)
		}
		logs := newLogRetention(disk)
		logs.recover(nil, journalPosition{})
		logs.startLog(first)
		logs.beforeWrite(journalPosition{next: 1}, 1, 100)
		logs.startLog(second)
		if !logs.retain(first) {
			t.Fatal("a log with a needed record is not retained")
		}

		logs.beforeWrite(journalPosition{next: 2, oldest: 1}, 1, 100)
		logs.synced()
		if _, err := disk.Stat(first); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("Stat of the released log returns %v, want that it does not exist", err)
		}

		close(disk.release)
		logs.freeing.Wait()
		if n := disk.open.Load(); n != 0 {
			t.Errorf("%d files stay open", n)
		}
	})
}

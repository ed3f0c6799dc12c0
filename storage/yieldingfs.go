package storage

import "github.com/cockroachdb/pebble/v2/vfs"

// yieldingFS yields the processor before each write to a table. A compaction would otherwise keep its processor
// for 10 ms while requests wait for it. Writes to the log do not yield, because requests wait for them.
type yieldingFS struct {
	vfs.FS
	yield func()
}

func (f yieldingFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.Create(name, category)
	if err != nil || !isTable(name) {
		return file, err
	}
	return yieldingFile{file, f.yield}, nil
}

func (f yieldingFS) Unwrap() vfs.FS { return f.FS }

type yieldingFile struct {
	vfs.File
	yield func()
}

func (f yieldingFile) Write(p []byte) (int, error) {
	f.yield()
	return f.File.Write(p)
}

package storage

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// verifyRate bounds the bytes per second that a backup checks, so that flushes keep the disk.
const verifyRate = 100 << 20

// verifyContent reads every block of a closed store through its checksum. The hash of a file only
// shows that a copy equals its source, which may be damaged. paced applies verifyRate.
func verifyContent(fsys vfs.FS, dir string, paced bool) error {
	if err := checkFiles(fsys, dir); err != nil {
		return err
	}
	names, err := fsys.List(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !strings.HasSuffix(name, ".sst") {
			continue
		}
		began := time.Now()
		size, err := verifyTable(fsys, fsys.PathJoin(dir, name))
		if pebble.IsCorruptionError(err) {
			return fmt.Errorf("table %s: %w: %w", name, ErrCorrupt, err)
		}
		if err != nil {
			return fmt.Errorf("table %s: %w", name, err)
		}
		if paced {
			time.Sleep(time.Duration(size)*time.Second/verifyRate - time.Since(began))
		}
	}
	return nil
}

func verifyTable(fsys vfs.FS, path string) (size int64, err error) {
	file, err := fsys.Open(path)
	if err != nil {
		return 0, err
	}
	readable, err := sstable.NewSimpleReadable(file)
	if err != nil {
		return 0, errors.Join(err, file.Close())
	}
	size = readable.Size()
	table, err := sstable.NewReader(context.Background(), readable, pebble.DefaultOptions().MakeReaderOptions())
	if err != nil {
		return 0, firstError(err, readable.Close())
	}
	return size, firstError(table.ValidateBlockChecksums(), table.Close())
}

package storage

import (
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// AddToBackup adds a file to the backup in dir, and returns the new manifest. Every release
// verifies the file, and restores it into the directory of the store, where Pebble ignores it.
func AddToBackup(dir, name string, write func(io.Writer) error) (BackupManifest, error) {
	m, err := readManifest(vfs.Default, dir)
	if err != nil {
		return m, err
	}
	path := filepath.Join(dir, backupData, name)
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, privateFile)
	if err != nil {
		return m, err
	}
	if err := errors.Join(write(file), file.Sync(), file.Close(), SyncDir(filepath.Dir(path))); err != nil {
		return m, errors.Join(err, os.Remove(path))
	}
	added, err := hashFile(vfs.Default, path)
	if err != nil {
		return m, err
	}
	added.Name = name
	m.Files = append(m.Files, added)
	err = writeManifest(vfs.Default, dir, m)
	for _, name := range []string{backupManifest, backupSum} {
		err = errors.Join(err, os.Chmod(filepath.Join(dir, name), privateFile))
	}
	return m, err
}

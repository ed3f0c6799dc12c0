package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Restore copies a backup to dataDir, which must be empty or missing. It verifies every file;
// dataDir appears as a whole or not at all. The process that opens it starts a new run, as
// every process does, so consumption that the cluster has received since the backup is neither
// lost nor counted twice. Restore calls progress, unless it is nil, with the copied fraction.
func Restore(backupDir, dataDir string, progress func(done float64)) (BackupManifest, error) {
	m, err := restore(vfs.Default, backupDir, dataDir, progress)
	if err != nil {
		return BackupManifest{}, fmt.Errorf("storage: restore %s to %s: %w", backupDir, dataDir, err)
	}
	return m, nil
}

func restore(fsys vfs.FS, backupDir, dataDir string, progress func(float64)) (BackupManifest, error) {
	m, err := readManifest(fsys, backupDir)
	if err != nil {
		return BackupManifest{}, err
	}
	return m, fillWhole(fsys, dataDir, func(part string) error {
		return m.verifyFiles(progress, func(want BackupFile) (BackupFile, error) {
			got, err := copyFile(fsys, fsys.PathJoin(backupDir, backupData, want.Name), fsys.PathJoin(part, want.Name))
			if errors.Is(err, fs.ErrNotExist) {
				err = fmt.Errorf("file %s of the backup is missing: %w", want.Name, ErrCorrupt)
			}
			return got, err
		})
	})
}

// IsStore reports whether a directory has the files of a store. A backup has them one level down.
func IsStore(dir string) bool {
	found, err := pebble.Peek(dir, vfs.Default)
	return err == nil && found.Exists
}

// CopyClosed is Restore for a store that no process has open. The result lists only the files.
func CopyClosed(storeDir, dataDir string) (m BackupManifest, err error) {
	o := Options{ReadOnly: true}.withDefaults()
	lock, err := lockDir(storeDir, o)
	if err != nil {
		return m, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	entries, err := os.ReadDir(storeDir)
	if err != nil {
		return m, err
	}
	err = fillWhole(o.FS, dataDir, func(part string) error {
		for _, entry := range entries {
			if entry.IsDir() || entry.Name() == "LOCK" { // closing that file would release the lock
				continue
			}
			file, err := copyFile(o.FS, o.FS.PathJoin(storeDir, entry.Name()), o.FS.PathJoin(part, entry.Name()))
			if err != nil {
				return err
			}
			file.Name = entry.Name()
			m.Files = append(m.Files, file)
		}
		return nil
	})
	return m, err
}

// fillWhole lets fill write the files of dir, which must be empty or missing, to a directory beside it. Then it renames that.
func fillWhole(fsys vfs.FS, dir string, fill func(part string) error) error {
	dir = fsys.PathJoin(dir) // without a trailing slash
	if err := mustBeEmpty(fsys, dir); err != nil {
		return err
	}
	part := dir + ".restoring"
	if err := mustBeEmpty(fsys, part); err != nil {
		return fmt.Errorf("%s is left over from an earlier restore: delete it and try again: %w", part, err)
	}
	if err := makeDir(fsys, part); err != nil {
		return err
	}
	err := fill(part)
	if err == nil {
		err = verifyContent(fsys, part, false) // earlier releases have backed up damaged stores
	}
	if err := firstError(err, syncDir(fsys, part)); err != nil {
		return errors.Join(err, fsys.RemoveAll(part))
	}
	if err := removeIfExists(fsys, dir); err != nil {
		return err
	}
	if err := fsys.Rename(part, dir); err != nil {
		return err
	}
	return syncDir(fsys, fsys.PathDir(dir))
}

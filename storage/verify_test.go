package storage

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/openclaw/clawd/crdt"
)

func TestABackupReadsEveryBlock(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, earlier := t.TempDir(), t.TempDir()
	s, err := OpenPebble(dir, Options{})
	must(err)
	b := NewBatch()
	for i := range 5000 {
		b.PutRegister(fmt.Sprint("k", i), crdt.Register{Version: 1, Value: fmt.Append(nil, i*i*i)})
	}
	must(s.Commit(b, true))
	mustClose(t, s)
	s, err = OpenPebble(dir, Options{})
	must(err)
	defer func() { _ = s.Close() }() // a compaction may have met the damage
	m, err := s.Backup(earlier)
	must(err)

	largest := slices.MaxFunc(m.Files, func(a, b BackupFile) int { return cmp.Compare(a.Bytes, b.Bytes) })
	table, err := os.ReadFile(filepath.Join(dir, largest.Name))
	must(err)
	clear(table[len(table)/2:][:512])
	must(os.WriteFile(filepath.Join(dir, largest.Name), table, 0o600))
	if _, err := s.Backup(t.TempDir()); !errors.Is(err, ErrCorrupt) {
		t.Errorf("the backup of a damaged store: %v", err)
	}

	// Earlier releases have hashed the damaged table.
	must(os.WriteFile(filepath.Join(earlier, backupData, largest.Name), table, 0o600))
	m.Files, err = listFiles(vfs.Default, filepath.Join(earlier, backupData))
	must(err)
	must(writeManifest(vfs.Default, earlier, m))
	if _, err := Restore(earlier, filepath.Join(t.TempDir(), "store"), nil); !errors.Is(err, ErrCorrupt) {
		t.Errorf("the restore of such a backup: %v", err)
	}
}

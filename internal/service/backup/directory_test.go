package backup

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/openclaw/clawd/api"
)

func TestNoBackupInTheDataDirectory(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	data := filepath.Join(root, "data")
	if err := os.MkdirAll(filepath.Join(data, "audit"), 0o750); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(data, filepath.Join(root, "link")); err != nil {
		t.Fatal(err)
	}
	dataDir := data
	for dir, inside := range map[string]bool{
		"data": true, "data/audit/x": true, "data/new/deep": true, "link/x": true, "data/../data/x": true,
		"backup": false, "data-backup": false, "data/../x": false, "..x": false,
	} {
		if err := CheckDirectory(dataDir, filepath.Join(root, dir)); errors.Is(err, api.ErrInvalid) != inside {
			t.Errorf("%s: %v", dir, err)
		}
	}
}

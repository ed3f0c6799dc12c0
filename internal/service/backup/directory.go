package backup

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/datadir"
)

// CheckDirectory refuses a backup in the data directory: the node would take it for
// its own files, or lose it together with them.
func CheckDirectory(dataDir, dir string) error {
	data, target := resolved(dataDir), resolved(dir)
	if rel, err := filepath.Rel(data, target); err == nil && rel != ".." && !strings.HasPrefix(rel, ".."+string(filepath.Separator)) {
		return api.Invalid("directory", "is in the data directory %s: choose another one, best on another disk", dataDir)
	}
	return nil
}

// resolved is a path without symbolic links, as far as it exists.
func resolved(path string) string {
	path = datadir.Absolute(path)
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolved(parent), filepath.Base(path))
	}
	return path
}

// CheckTarget is CheckDirectory for scheduled backups.
func CheckTarget(dataDir string, s Settings) error {
	if s.To != "" && !IsS3(s.To) && CheckDirectory(dataDir, s.To) != nil {
		return fmt.Errorf("backup-to is in the data directory %s: choose a directory on another disk", dataDir)
	}
	return nil
}

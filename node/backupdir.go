package node

import (
	"path/filepath"
	"strings"

	"github.com/openclaw/clawd/api"
)

// checkBackupDir refuses a backup in the data directory: the node would take it for
// its own files, or lose it together with them.
func (n *Node) checkBackupDir(dir string) error {
	data, target := resolved(n.options.DataDir), resolved(dir)
	if rel, err := filepath.Rel(data, target); err == nil && rel != ".." && !strings.HasPrefix(rel, ".."+string(filepath.Separator)) {
		return api.Invalid("directory", "is in the data directory %s: choose another one, best on another disk", n.options.DataDir)
	}
	return nil
}

// resolved is a path without symbolic links, as far as it exists.
func resolved(path string) string {
	path = absolute(path)
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolved(parent), filepath.Base(path))
	}
	return path
}

func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}

package launch

import (
	"embed"
	"os"
	"path/filepath"
)

//go:embed python/*.py
var pythonModules embed.FS

// writePythonModules writes the modules that each Python process of the run imports at its start.
func (w *wiring) writePythonModules() error {
	dir := filepath.Join(w.scratch, "python")
	w.searchPaths.prepend("PYTHONPATH", dir)
	if err := os.Mkdir(dir, 0o700); err != nil { // CopyFS would leave the permissions to the umask.
		return err
	}
	return os.CopyFS(w.scratch, pythonModules)
}

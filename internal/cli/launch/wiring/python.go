package wiring

import (
	"embed"
	"os"
	"path/filepath"
)

//go:embed python/*.py
var pythonModules embed.FS

// WritePythonModules writes the modules that each Python process of the run imports at its start.
func (w *Wiring) WritePythonModules() error {
	if w.SparesPython {
		return nil
	}
	dir := filepath.Join(w.Scratch, "python")
	w.SearchPaths.Prepend(PythonPath, dir)
	if err := os.Mkdir(dir, 0o700); err != nil { // CopyFS would leave the permissions to the umask.
		return err
	}
	return os.CopyFS(w.Scratch, pythonModules)
}

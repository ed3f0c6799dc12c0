// Package filetree writes the files that a test needs, and reads those that it checks.
package filetree

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Write writes files below a directory, which HOME stands for in their contents.
func Write(t *testing.T, dir string, all map[string]string) {
	t.Helper()
	for name, content := range all {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(strings.ReplaceAll(content, "HOME", dir)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// Read returns the contents of all files below a directory, by their paths.
func Read(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := make(map[string]string)
	files := os.DirFS(dir)
	err := fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := fs.ReadFile(files, name)
		all[name] = string(content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

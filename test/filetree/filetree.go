// Package filetree writes the files that a test needs.
package filetree

import (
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

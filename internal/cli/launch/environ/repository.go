package environ

import (
	"os"
	"path/filepath"
	"strings"
)

// FindRepository returns the work tree that contains a directory, and the directory of its files of git. Both are "" outside of a
// repository.
func FindRepository(dir string) (top, gitDir string) {
	for _, top := range Ancestors(dir) {
		gitDir := filepath.Join(top, ".git")
		if linked, isLink := strings.CutPrefix(ReadLine(gitDir), "gitdir: "); isLink {
			gitDir = ResolvePath(top, linked)
		}
		if _, err := os.Stat(filepath.Join(gitDir, "HEAD")); err == nil {
			return top, gitDir
		}
	}
	return "", ""
}

// ReadLine returns the trimmed first line of a file, or "" if the file cannot be read.
func ReadLine(path string) string {
	line, _, _ := strings.Cut(string(ReadFile(path)), "\n")
	return strings.TrimSpace(line)
}

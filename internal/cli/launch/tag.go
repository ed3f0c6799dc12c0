package launch

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"unicode"
)

// maxTagBytes is the length of the longest tag that a node accepts.
const maxTagBytes = 64

// gitTag returns a function that names the repository of a directory and its current branch, as in clawd@main. The branch can
// change during a run. The function reads git's files, because starting git would delay each call.
func gitTag(dir string, env environment) func() string {
	top, gitDir := findRepository(dir)
	if gitDir == "" {
		return func() string { return "" }
	}
	if common := readLine(filepath.Join(gitDir, "commondir")); common != "" { // A linked work tree has the name of its repository.
		top = strings.TrimSuffix(resolvePath(gitDir, common), ".git")
	}
	repository := filepath.Base(top)
	return func() string {
		branch, attached := strings.CutPrefix(readLine(filepath.Join(gitDir, "HEAD")), "ref: refs/heads/")
		if !attached || branch == ".invalid" { // CI checks out a commit. A repository with a reftable has this placeholder.
			branch = cmp.Or(env["GITHUB_HEAD_REF"], env["GITHUB_REF_NAME"], env["CI_COMMIT_REF_NAME"])
		}
		return fitTag(strings.TrimSuffix(repository+"@"+branch, "@"))
	}
}

// findRepository returns the work tree that contains a directory, and the directory of its files of git. Both are "" outside of a
// repository.
func findRepository(dir string) (top, gitDir string) {
	for _, top := range ancestors(dir) {
		gitDir := filepath.Join(top, ".git")
		if linked, isLink := strings.CutPrefix(readLine(gitDir), "gitdir: "); isLink {
			gitDir = resolvePath(top, linked)
		}
		if _, err := os.Stat(filepath.Join(gitDir, "HEAD")); err == nil {
			return top, gitDir
		}
	}
	return "", ""
}

func readLine(path string) string {
	line, _, _ := strings.Cut(string(readSettingsFile(path)), "\n")
	return strings.TrimSpace(line)
}

func resolvePath(dir, path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(dir, path)
}

func fitTag(text string) string { return cutText(withoutControls(text), maxTagBytes) }

// cutText returns the whole characters in the first bytes of a text.
func cutText(text string, most int) string {
	return strings.ToValidUTF8(text[:min(len(text), most)], "")
}

func withoutControls(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return '?'
		}
		return r
	}, text)
}

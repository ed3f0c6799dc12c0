package launch

import (
	"cmp"
	"path/filepath"
	"strings"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
	"github.com/openclaw/clawd/internal/cli/launch/plaintext"
)

// maxTagBytes is the length of the longest tag that a node accepts.
const maxTagBytes = 64

// gitTag returns a function that names the repository of a directory and its current branch, as in clawd@main. The branch can
// change during a run. The function reads git's files, because starting git would delay each call.
func gitTag(dir string, env environ.Variables) func() string {
	top, gitDir := environ.FindRepository(dir)
	if gitDir == "" {
		return func() string { return "" }
	}
	if common := environ.ReadLine(filepath.Join(gitDir, "commondir")); common != "" { // A linked work tree has the name of its repository.
		top = strings.TrimSuffix(environ.ResolvePath(gitDir, common), ".git")
	}
	repository := filepath.Base(top)
	return func() string {
		branch, attached := strings.CutPrefix(environ.ReadLine(filepath.Join(gitDir, "HEAD")), "ref: refs/heads/")
		if !attached || branch == ".invalid" { // CI checks out a commit. A repository with a reftable has this placeholder.
			branch = cmp.Or(env["GITHUB_HEAD_REF"], env["GITHUB_REF_NAME"], env["CI_COMMIT_REF_NAME"])
		}
		return fitTag(strings.TrimSuffix(repository+"@"+branch, "@"))
	}
}

func fitTag(text string) string { return plaintext.Cut(plaintext.WithoutControls(text), maxTagBytes) }

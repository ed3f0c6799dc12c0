//go:build system || upgrade

package upgrade

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/clawd/test/process"
)

// repository is a separate clone with the scripts that determine this version and the previous one.
type repository struct {
	t   *testing.T
	dir string
}

func newRepository(t *testing.T) repository {
	t.Helper()
	r := repository{t, t.TempDir()}
	for _, name := range []string{"version.sh", "previous.sh"} {
		text, err := os.ReadFile(filepath.Join("..", "..", "tools", name))
		if err != nil {
			t.Fatal(err)
		}
		r.write(filepath.Join("tools", name), string(text), 0o700)
	}
	r.git("init", "--quiet", "--initial-branch=main")
	return r
}

func (r repository) write(path, text string, mode os.FileMode) {
	r.t.Helper()
	path = filepath.Join(r.dir, path)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		r.t.Fatal(err)
	}
	if err := process.WriteFile(path, []byte(text), mode); err != nil {
		r.t.Fatal(err)
	}
}

func (r repository) git(args ...string) string {
	r.t.Helper()
	cmd := exec.CommandContext(r.t.Context(), "git", args...)
	cmd.Dir = r.dir
	// Ignore the user's settings, and the repository of a running hook.
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + r.dir, "GIT_CONFIG_NOSYSTEM=1",
		"GIT_AUTHOR_NAME=a", "GIT_AUTHOR_EMAIL=a@b", "GIT_COMMITTER_NAME=a", "GIT_COMMITTER_EMAIL=a@b",
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.t.Fatalf("git %v: %v\n%s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// commit makes a commit and returns its hash.
func (r repository) commit(text string) string {
	r.t.Helper()
	r.write("file", text, 0o600)
	r.git("add", "--all")
	r.git("commit", "--quiet", "--message", text)
	return r.git("rev-parse", "HEAD")
}

// script runs a script; code is its exit code.
func (r repository) script(name string, args ...string) (out string, code int) {
	r.t.Helper()
	cmd := exec.CommandContext(r.t.Context(), filepath.Join(r.dir, "tools", name), args...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + r.dir, "GIT_CONFIG_NOSYSTEM=1"}
	text, err := cmd.Output()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		code = exit.ExitCode()
	} else if err != nil {
		r.t.Fatal(err)
	}
	return strings.TrimSpace(string(text)), code
}

func (r repository) says(name string, wantCode int, want string, args ...string) {
	r.t.Helper()
	if out, code := r.script(name, args...); out != want || code != wantCode {
		r.t.Errorf("%s says %q and ends with %d, want %q and %d", name, out, code, want, wantCode)
	}
}

func TestTheVersionBeforeIsTheNewestTagBehindThisCommit(t *testing.T) {
	r := newRepository(t)
	first := r.commit("first")
	r.write("test/upgrade/releases", "# Why.\n0.1.0 abc\n0.2.0 "+first+"\n", 0o600)
	r.commit("second")
	r.says("previous.sh", 0, first[:12], "--name") // without a tag, the commit in the file

	r.git("tag", "vendored") // no version
	r.commit("third")
	r.says("previous.sh", 0, first[:12], "--name")
	r.git("tag", "--annotate", "--message", "one", "v0.1.0", "HEAD^^")
	r.says("previous.sh", 0, "v0.1.0", "--name")
	r.git("tag", "v0.2.0", "HEAD^")
	r.says("previous.sh", 0, "v0.2.0", "--name")
	r.git("tag", "v0.3.0") // this very version
	r.says("previous.sh", 0, "v0.2.0", "--name")

	r.git("checkout", "--quiet", "-b", "elsewhere", "HEAD^")
	r.commit("elsewhere")
	r.git("tag", "v9.0.0")
	r.git("checkout", "--quiet", "main")
	r.commit("fourth")
	r.says("previous.sh", 0, "v0.3.0", "--name") // v9.0.0 is not behind this commit
}

func TestACloneWithoutTheVersionBeforeSaysSo(t *testing.T) {
	r := newRepository(t)
	r.write("test/upgrade/releases", "0.1.0 "+strings.Repeat("0123456789abcdef", 3)[:40]+"\n", 0o600)
	r.commit("only")
	r.says("previous.sh", 3, "", "--name")
}

func TestTheVersionOfACheckout(t *testing.T) {
	r := newRepository(t)
	r.write("CHANGELOG.md", "## [Unreleased]\n\n## [0.9.0] - 2026-02-01\n\n## [0.8.0] - 2026-01-01\n", 0o600)
	first := r.commit("first")
	r.says("version.sh", 0, "v0.9.0+dev")
	r.git("tag", "v1.0.0-rc.1")
	r.says("version.sh", 0, "v1.0.0-rc.1")
	r.write("file", "changed", 0o600)
	r.says("version.sh", 0, "v1.0.0-rc.1+0.g"+r.git("rev-parse", "--short", first)+".dirty")
	second := r.commit("second")
	r.says("version.sh", 0, "v1.0.0-rc.1+1.g"+r.git("rev-parse", "--short", second))
	r.git("tag", "v1.0.0")
	r.says("version.sh", 0, "v1.0.0")
	third := r.commit("third")
	r.says("version.sh", 0, "v1.0.0+1.g"+r.git("rev-parse", "--short", third))
}

//go:build system

package ledger

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/clawd/test/cluster"
)

// damage changes the first bytes of each file of a store that matches a pattern.
func damage(t *testing.T, dataDir, pattern string) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dataDir, "store", pattern))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no file matches %s: %v", pattern, err)
	}
	for _, path := range paths {
		content, err := os.ReadFile(path)
		must(t, err)
		content[20] ^= 0xff
		must(t, os.WriteFile(path, content, 0o600))
	}
}

// The patterns of the files, and what an error must name.
var damages = map[string]*regexp.Regexp{"MANIFEST-*": regexp.MustCompile(`MANIFEST-\d+`), "*.sst": regexp.MustCompile(`\d+\.sst|(file|table) \d+`)}

func TestTheRemediesOfADamagedNodeWork(t *testing.T) {
	t.Parallel()
	for pattern, file := range damages {
		f := cluster.New(clawd(t), t.TempDir())
		t.Cleanup(func() { must(t, f.Close()) })
		n, err := f.Add("a")
		must(t, err)
		must(t, n.Start(within(t)))
		_, err = n.Client.Agents.Consume(t.Context(), "bot", 7)
		must(t, err)
		archive := filepath.Join(t.TempDir(), "backup.tar.gz")
		command(t, nil, "backup", "--addr", n.HTTP, "--out", archive)
		must(t, n.Stop())

		damage(t, n.DataDir(), pattern)
		must(t, n.Launch())
		code, err := n.Ended(within(t))
		must(t, err)
		if said := n.Process().Log(); code == 0 || !file.MatchString(said) || !strings.Contains(said, "clawd restore --replace") {
			t.Fatalf("with damage in %s, the node ends with %d and says:\n%s", pattern, code, said)
		}
		command(t, nil, "restore", archive, "--data-dir", n.DataDir(), "--replace")
		must(t, n.Start(within(t)))
		if got, err := n.Consumed(t.Context(), "bot"); err != nil || got != 7 {
			t.Errorf("after the restore, the agent has consumed %d: %v", got, err)
		}
	}
}

func TestTheRemedyOfADamagedRunWorks(t *testing.T) {
	t.Parallel()
	program, err := os.Executable()
	must(t, err)
	args := []string{"run", "--budget", "1/day", "--agent", "job", "--", program}
	for pattern, file := range damages {
		state := t.TempDir()
		environment := []string{"XDG_STATE_HOME=" + state, callsVariable + "=0"}
		command(t, environment, args...)
		damage(t, filepath.Join(state, "clawd", "run", "data"), pattern)

		cmd := exec.CommandContext(within(t), clawd(t), args...)
		cmd.Env = environment
		said, err := cmd.CombinedOutput()
		remedy := regexp.MustCompile(`remove the directory (.+): .*nothing spent`).FindSubmatch(said)
		if err == nil || remedy == nil || !file.Match(said) || !strings.HasPrefix(string(remedy[1]), state) {
			t.Fatalf("with damage in %s, the run ends with %v and says: %s", pattern, err, said)
		}
		must(t, os.RemoveAll(string(remedy[1])))
		command(t, environment, args...)
	}
}

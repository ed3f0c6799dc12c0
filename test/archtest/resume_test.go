//go:build system

package archtest

import (
	"os/exec"
	"strings"
	"testing"
)

// This test needs git and make.
func TestATierResumesOnlyOnAnUnchangedTree(t *testing.T) {
	dir := t.TempDir()
	run := func(script string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "bash", "-ec", script)
		cmd.Dir = dir
		cmd.Env = append(cmd.Environ(), "MAKEFLAGS=", "STEPS="+readText(t, "../../tools/steps.sh"))
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	if out, err := run(`mkdir tools bin
		printf %s "$STEPS" >tools/steps.sh
		printf 'good:\n\t@printf x >>bin/runs\n\t@echo NOT TESTED: volumes\nbad:\n\t@test -e bin/mended\n' >Makefile
		echo bin >.gitignore
		git init -q
		git add .`); err != nil {
		t.Fatal(err, out)
	}
	for _, c := range []struct {
		before, says string
		passes       bool
		runsOfGood   int
	}{
		{"true", "failures:\n  make bad SEED=7 FORM=long", false, 1},
		{"true", "ok in an earlier run", false, 1},
		{"touch bin/mended", "NOT TESTED: volumes", true, 1},
		{"touch new.go", "no step failed", true, 2},
		{"echo >>Makefile", "no step failed", true, 3},
		{`printf '\t@touch litter\n' >>Makefile`, "will run again, because the tree has changed:\n", true, 4},
	} {
		out, err := run(c.before + `; bash tools/steps.sh --resume SEED=7 "good bad:long"`)
		if (err == nil) != c.passes || !strings.Contains(out, c.says) {
			t.Errorf("after %q, the tier ends with %v, and should say %q:\n%s", c.before, err, c.says, out)
		}
		if runs := len(readText(t, dir, "bin/runs")); runs != c.runsOfGood {
			t.Errorf("after %q, the passed step has run %d times, want %d", c.before, runs, c.runsOfGood)
		}
	}
}

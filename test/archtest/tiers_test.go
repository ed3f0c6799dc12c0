package archtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func readText(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// A check that no tier runs decays unnoticed.
func TestEachCheckBelongsToATier(t *testing.T) {
	makefile := readText(t, "../../Makefile")
	tiers := regexp.MustCompile(`(?s)TEST_STEPS +:=.*?\n\n`).FindString(makefile)
	if gates, _, _ := strings.Cut(tiers, "SEARCH_STEPS"); strings.Contains(gates, ":search") {
		t.Error("a tier that judges a commit has a step with FORM=search")
	}
	checks := 0
	for file := range strings.FieldsSeq(regexp.MustCompile(`(?m)^include (.*)`).FindStringSubmatch(makefile)[1]) {
		for section := range strings.SplitSeq(readText(t, "../..", file), "##@ ") {
			if !strings.HasPrefix(section, "Check") {
				continue
			}
			for _, target := range regexp.MustCompile(`(?m)^([a-z0-9-]+):`).FindAllStringSubmatch(section, -1) {
				checks++
				if !regexp.MustCompile(`[" ]` + target[1] + `[" :]`).MatchString(tiers) {
					t.Errorf("no tier runs make %s", target[1])
				}
			}
		}
	}
	if checks == 0 {
		t.Error("no check was found")
	}
}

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

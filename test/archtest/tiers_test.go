package archtest

import (
	"os"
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

//go:build system

package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// These mistakes pass every parser, and fail only when an engine creates the container.
func TestTheRecipesForContainersAvoidWhatDockerRefuses(t *testing.T) {
	for _, rule := range []struct{ files, mistake, reason string }{
		{"*/compose.yaml", `[\s"'\[][A-Za-z]:/\S*`, "Compose takes a volume name of one letter for a Windows drive"},
		{"docker/Dockerfile", `(?m)^(COPY|ADD|RUN) .*--(chmod|link|mount)\b`, "Docker's classic builder does not know this flag"},
	} {
		paths, err := filepath.Glob("../../deploy/" + rule.files)
		if err != nil || len(paths) == 0 {
			t.Fatalf("no file matches %s: %v", rule.files, err)
		}
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			for _, found := range regexp.MustCompile(rule.mistake).FindAll(text, -1) {
				t.Errorf("%s has %s: %s", path, found, rule.reason)
			}
		}
	}
}

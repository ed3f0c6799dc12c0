package main

import (
	"io"
	"path"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// printed runs a command that must succeed without a complaint, and returns its output.
func printed(t *testing.T, args ...string) string {
	t.Helper()
	var stdout, stderr strings.Builder
	code := run(args, nil, &stdout, &stderr)
	complaint, _, _ := strings.Cut(stderr.String(), "Completion ended with directive") // Shells discard cobra's line.
	if code != exitOK || complaint != "" {
		t.Fatalf("%q: exit code %d: %s", args, code, complaint)
	}
	return stdout.String()
}

func TestTheFirstScreenFitsATerminal(t *testing.T) {
	screen := printed(t, "--help")
	if lines := strings.Count(screen, "\n"); lines > 23 {
		t.Errorf("the help has %d lines, and the prompt needs the 24th", lines)
	}
	for line := range strings.SplitSeq(screen, "\n") {
		if utf8.RuneCountInString(line) > 80 {
			t.Errorf("too long: %s", line)
		}
	}
	if printed(t, "help") != screen {
		t.Error("clawd help and clawd --help differ")
	}
}

func TestHelpAllListsEveryCommand(t *testing.T) {
	all := printed(t, "help", "all")
	for _, cmd := range listed(newCLI(nil, io.Discard, io.Discard).root()) {
		if !strings.Contains(all, "\n  "+cmd.Name()+" ") {
			t.Errorf("%s is missing", cmd.Name())
		}
	}
}

func TestTheHelpShowsEveryFlagOnce(t *testing.T) {
	eachCommand(newCLI(nil, io.Discard, io.Discard).root(), func(cmd *cobra.Command) {
		shown := make(map[string]int)
		for _, section := range flagSections(cmd) {
			for _, f := range section.flags {
				shown[f.Name]++
				if cmd.Name() == "serve" && section.title == "Other flags" {
					t.Errorf("add the setting %s to one of settingGroups", f.Name)
				}
			}
		}
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden && shown[f.Name] != 1 {
				t.Errorf("%s shows --%s %d times", cmd.CommandPath(), f.Name, shown[f.Name])
			}
		})
		for _, group := range flagGroups[cmd.CommandPath()] {
			for pattern := range strings.FieldsSeq(group.names) {
				if !matchesAny(pattern, shown) {
					t.Errorf("%s has no flag %s", cmd.CommandPath(), pattern)
				}
			}
		}
	})
}

func matchesAny(pattern string, names map[string]int) bool {
	for name := range names {
		if matches, _ := path.Match(pattern, name); matches {
			return true
		}
	}
	return false
}

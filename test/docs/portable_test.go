//go:build system

package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Most blocks marked "sh" cannot run in a test, so this test reads them.
func TestCommandsSuitTheShellAndTheToolsOfAMac(t *testing.T) {
	block := regexp.MustCompile("(?s)```(sh|console)\n(.*?)```")
	quoted := regexp.MustCompile(`'[^']*'|"[^"]*"`)
	faults := map[string]*regexp.Regexp{
		"an interactive zsh has no comments":    regexp.MustCompile(`(^|\s)#`),
		"zsh rejects a pattern without a match": regexp.MustCompile(`\w\?\w|\w\[\w+\]|=\S*\*`),
		"macOS lacks the command or its option": regexp.MustCompile(`(^|[|;&(] *)(zcat|tac|nproc|timeout|sed -i|date (-u )?-d|stat -c|grep -P)\s`),
	}
	pages, _ := filepath.Glob("../../docs/[go]*/*.md") // guide and operate
	if len(pages) == 0 {
		t.Fatal("the test finds no guide")
	}
	for _, page := range append(pages, "../../README.md", "../../CONTRIBUTING.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range block.FindAllStringSubmatch(string(text), -1) {
			for line := range strings.Lines(match[2]) {
				command, isTyped := strings.CutPrefix(line, "$ ")
				for fault, pattern := range faults {
					if (isTyped || match[1] == "sh") && pattern.MatchString(quoted.ReplaceAllString(command, "")) {
						t.Errorf("%s: %s: %s", page, fault, command)
					}
				}
			}
		}
	}
}

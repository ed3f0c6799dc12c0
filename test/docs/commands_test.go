//go:build system

package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/clawd/test/cluster"
)

func TestMain(m *testing.M) {
	code := m.Run()
	cluster.RemoveBinary()
	os.Exit(code)
}

// whatThereIs returns the manual of the command, and the targets of the Makefiles.
func whatThereIs(t *testing.T) *book {
	t.Helper()
	bin, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if out, err := exec.CommandContext(t.Context(), bin, "man", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	b := &book{manual: map[string]string{}}
	pages, err := filepath.Glob(filepath.Join(dir, "*.1"))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range pages {
		text, err := os.ReadFile(p)
		if err != nil {
			t.Fatal(err)
		}
		b.manual[strings.TrimSuffix(filepath.Base(p), ".1")] = strings.ReplaceAll(string(text), `\-`, "-")
	}
	target := regexp.MustCompile(`(?m)^([a-z][a-z-]*):`)
	included := regexp.MustCompile(`(?m)^include (.*)$`).FindStringSubmatch(read(t, "Makefile"))
	for _, name := range append(strings.Fields(included[1]), "Makefile") {
		for _, m := range target.FindAllStringSubmatch(read(t, name), -1) {
			b.targets = append(b.targets, m[1])
		}
	}
	return b
}

func TestEveryCommandThatIsNamedIsThere(t *testing.T) {
	b := whatThereIs(t)
	named := 0
	for _, name := range allMarkdown(t) {
		if name == "docs/reference/commands.md" { // the help texts, some of whose sentences begin with "clawd"
			continue
		}
		commands, err := commandsOf(read(t, name))
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		for _, words := range commands {
			named++
			if what := b.missing(words); what != "" {
				t.Errorf("%s: `%s`: there is no %s", name, strings.Join(words, " "), what)
			}
		}
	}
	if named < 100 {
		t.Errorf("only %d commands were found: the pages are not read any more", named)
	}
}

func TestACommandThatIsNotThereIsFound(t *testing.T) {
	b := &book{manual: map[string]string{
		"clawd": "--addr", "clawd-key": "", "clawd-key-list": "--tenant", "clawd-key-rotate": "--grace", "clawd-explain": "",
	}, targets: []string{"bench", "test"}}
	page := "`clawd key list --tenant acme`, `clawd key list|rotate`, `clawd explain agent-42 --addr x` and `make test bench X=y`\n" +
		"`clawd key --addr x`, `clawdette nonsense`\nclawd is a word\n```sh\nmake bench # said\nmake coffee\n```\n" +
		"`clawd key mislay`, `clawd key list|lose`, `clawd key list --colour`, `clawd mislay`, `make tea`\n"
	commands, err := commandsOf(page)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, words := range commands {
		if what := b.missing(words); what != "" {
			got = append(got, what)
		}
	}
	want := []string{"target coffee", "clawd-key mislay", "clawd-key lose", "clawd-key-list --colour", "clawd mislay", "target tea"}
	if strings.Join(got, "; ") != strings.Join(want, "; ") {
		t.Errorf("found %q, want %q", got, want)
	}
}

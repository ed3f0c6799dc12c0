//go:build system

package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/clawd/test/cluster"
)

const root = "../.."

// pages returns README.md and the pages under docs/, by path from the root.
func pages(t *testing.T) []string {
	t.Helper()
	found := []string{"README.md"}
	err := filepath.WalkDir(filepath.Join(root, "docs"), func(path string, _ fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(path, ".md") {
			found = append(found, strings.TrimPrefix(path, root+"/"))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestEveryCurlExampleIsRun(t *testing.T) {
	for _, name := range pages(t) {
		lines, err := untested(read(t, name))
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		for _, line := range lines {
			t.Errorf("%s:%d: a curl command outside of a console block is never tried", name, line)
		}
	}
}

// TestPagesDoWhatTheyShow types every page. Each page has its own directory and its own ports, so pages run in
// parallel. The README has to install clawd by itself, as its reader does; the other pages find it installed.
func TestPagesDoWhatTheyShow(t *testing.T) {
	var typed int
	for _, name := range pages(t) {
		all, err := steps(read(t, name))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		typed += len(all)
		if len(all) == 0 || slices.Contains(afterReadme, name) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			typePage(t, name, all)
		})
	}
	if typed == 0 {
		t.Fatal("no page has a console block: nothing was tried")
	}
}

func typePage(t *testing.T, name string, all []step) {
	s := newSession(t, t.TempDir())
	if name == "README.md" {
		if err := clone(root, s.dir); err != nil {
			t.Fatal(err)
		}
	} else {
		bin, err := cluster.Binary()
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(bin, filepath.Join(s.bin, "clawd")); err != nil {
			t.Fatal(err)
		}
	}
	if name == teamsGuide || name == teamsReference || name == agentsGuide {
		serveProvider(t, s)
	}
	if err := s.run(t.Context(), all); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	if name == "README.md" {
		typeGuidesAfterReadme(t, s)
	}
}

// afterReadme are the guides that run in the README's directory, one after the other. All but the
// last one leave data behind.
var afterReadme = []string{"docs/guide/start.md", "docs/guide/plans.md", "docs/guide/store.md", "docs/guide/merge.md", "docs/guide/budgets.md"}

// cleanup matches the command with which a page tells its reader to delete its data.
var cleanup = regexp.MustCompile("`(rm -rf [a-z -]+)`")

func typeGuidesAfterReadme(t *testing.T, s *session) {
	previous := "README.md"
	for _, name := range afterReadme {
		if err := s.stop(); err != nil {
			t.Fatal(err)
		}
		s.nodes = nil
		all, err := steps(read(t, name))
		if err != nil {
			t.Fatal(err)
		}
		if found := cleanup.FindStringSubmatch(read(t, previous)); found != nil {
			all = slices.Insert(all, 0, step{command: found[1]})
		}
		if err := s.run(t.Context(), all); err != nil {
			t.Fatalf("%s after %s: %v", name, previous, err)
		}
		previous = name
	}
}

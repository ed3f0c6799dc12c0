package docs

import (
	"io/fs"
	"os"
	"path/filepath"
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
		if len(all) == 0 {
			continue // no commands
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
	if name == teamsGuide || name == teamsReference {
		serveProvider(t, s)
	}
	if err := s.run(t.Context(), all); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}

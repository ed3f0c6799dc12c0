//go:build system

package docs

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"
)

// TestLinksLeadSomewhere checks every relative link of the documentation: its file exists, and its anchor is a heading
// of that page.
func TestLinksLeadSomewhere(t *testing.T) {
	checked := 0
	for _, name := range allMarkdown(t) {
		for _, link := range linksOf(read(t, name)) {
			checked++
			file, anchor, _ := strings.Cut(link, "#")
			target := name
			if file != "" {
				target = path.Join(path.Dir(name), file)
			}
			info, err := os.Stat(filepath.Join(root, target))
			switch {
			case errors.Is(err, fs.ErrNotExist):
				t.Errorf("%s: %s does not exist", name, link)
			case err != nil:
				t.Error(err)
			case anchor != "" && !info.IsDir() && !anchorsOf(read(t, target))[anchor]:
				t.Errorf("%s: %s has no such heading", name, link)
			}
		}
	}
	if checked < 100 {
		t.Errorf("only %d links found", checked)
	}
}

// allMarkdown returns the manual, and the pages beside the code.
func allMarkdown(t *testing.T) []string {
	t.Helper()
	names, err := files(root)
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(names, func(name string) bool {
		_, err := os.Stat(filepath.Join(root, name))
		return path.Ext(name) != ".md" || errors.Is(err, fs.ErrNotExist)
	})
}

// isInternal reports whether a page is for the developers of clawd.
func isInternal(name string) bool {
	prefixes := []string{"docs/internals/", "CONTRIBUTING.md", "internal/", "test/", "bench/", "storage/", "sidecar/"}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

var (
	codeOfPage = regexp.MustCompile("(?s)```.*?```|`[^`\n]*`")
	linkTarget = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	linkText   = regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`)
	heading    = regexp.MustCompile(`(?m)^#{1,6} (.+)$`)
)

// linksOf returns the relative links of a page.
func linksOf(page string) (links []string) {
	for _, m := range linkTarget.FindAllStringSubmatch(codeOfPage.ReplaceAllString(page, ""), -1) {
		if !strings.Contains(m[1], "://") && !strings.HasPrefix(m[1], "mailto:") {
			links = append(links, m[1])
		}
	}
	return links
}

// anchorsOf returns the anchors that GitHub gives to the headings of a page.
func anchorsOf(page string) map[string]bool {
	anchors := map[string]bool{}
	for _, m := range heading.FindAllStringSubmatch(fenced.ReplaceAllString(page, ""), -1) {
		text := strings.ToLower(linkText.ReplaceAllString(strings.TrimSpace(m[1]), "$1"))
		anchors[strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
				return r
			}
			return -1
		}, text)] = true
	}
	return anchors
}

func TestLinksAndAnchorsOfAPage(t *testing.T) {
	const page = "# A node, and `its` name\n[a](b.md#c) `[not](a-link)` [web](https://example.com) [here](#d)\n```\n# no heading [x](y)\n```\n"
	if got := strings.Join(linksOf(page), " "); got != "b.md#c #d" {
		t.Errorf("links %q", got)
	}
	if got := anchorsOf(page); len(got) != 1 || !got["a-node-and-its-name"] {
		t.Errorf("anchors %v", got)
	}
}

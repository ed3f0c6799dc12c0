package buildinfo

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

var update = flag.Bool("update", false, "write the version of the changelog into the files that repeat it")

const (
	root   = "../.."
	semver = `\d+\.\d+\.\d+(?:-[0-9A-Za-z.]+)?`
)

// copies lists the files that repeat the version, because their tools cannot read the changelog. Each pattern matches
// the text in front of the version. The packages need no entry: tools/version.sh reads the changelog for them.
var copies = []struct{ file, before string }{
	{"internal/buildinfo/buildinfo.go", `const unreleased = "v`},
	{"deploy/helm/clawd/Chart.yaml", `(?m)^version: `},
	{"deploy/helm/clawd/Chart.yaml", `(?m)^appVersion: `},
	{"deploy/docker/Dockerfile", `-t clawd:`},
	{"deploy/sidecar/kubernetes.yaml", `image: clawd:`},
	{"docs/operate/install.md", `-t clawd:`},
	{"sdk/python/src/openclaw_rating/_version.py", `__version__ = "`},
	{"sdk/typescript/package.json", `(?m)^  "version": "`},
	{"sdk/typescript/package-lock.json", `"name": "openclaw-rating-sdk",\s+"version": "`},
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestEveryPartHasTheVersionOfTheChangelog(t *testing.T) {
	newest := regexp.MustCompile(`(?m)^## \[(` + semver + `)\]`).FindStringSubmatch(read(t, "CHANGELOG.md"))
	if newest == nil {
		t.Fatal("CHANGELOG.md has no heading of a release")
	}
	release := newest[1]

	for _, c := range copies {
		text := read(t, c.file)
		stated := regexp.MustCompile("(" + c.before + ")" + semver)
		want := stated.ReplaceAllString(text, "${1}"+release)
		switch {
		case !stated.MatchString(text):
			t.Errorf("%s has no version after %q: correct its entry in copies", c.file, c.before)
		case text == want:
		case *update:
			if err := os.WriteFile(filepath.Join(root, c.file), []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		default:
			t.Errorf("%s says %q, but the newest release is %s: run make generate", c.file, stated.FindString(text), release)
		}
	}
}

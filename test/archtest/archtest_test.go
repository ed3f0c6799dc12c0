package archtest

import (
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func TestTree(t *testing.T) {
	files, err := load(os.DirFS("../.."))
	if err != nil {
		t.Fatal(err)
	}
	// A walk from the wrong directory would find no violation.
	if len(code(files, "crdt")) == 0 || len(code(files, "test/archtest")) == 0 {
		t.Fatalf("only %d files found", len(files))
	}
	for _, r := range rules() {
		t.Run(r.name, func(t *testing.T) {
			for _, line := range r.violations(files) {
				t.Error(line)
			}
		})
	}
}

// Each rule reports its violation and accepts the nearest allowed case.
func TestRulesReportViolations(t *testing.T) {
	const ours = `"github.com/openclaw/clawd/`
	for _, c := range []struct {
		name, path, text string
		want             []string // parts of the only violation; nil = none
	}{
		{
			"crdt imports one of ours", "crdt/a.go", "package crdt\nimport " + ours + `ratelimit"`,
			[]string{"crdt/a.go imports ratelimit; crdt may import nothing"},
		},
		{
			"api imports node", "api/a.go", "package api\nimport " + ours + `node"`,
			[]string{"api may import internal/access, internal/net/fastpath"},
		},
		{"node imports all", "node/a.go", "package node\nimport (\n" + ours + "api\"\n" + ours + "storage\"\n)", nil},
		{
			"replica imports node", "internal/feature/replica/a.go", "package replica\nimport " + ours + `node"`,
			[]string{"internal/feature/replica may import internal/access, crdt"},
		},
		{"the client shares types", "client/a.go", "package client\nimport " + ours + `api/wire"`, nil},
		{
			"the client imports the server", "client/a.go", "package client\nimport " + ours + `api"`,
			[]string{"client may import api/wire"},
		},
		{"a hidden increment", "crdt/a.go", "package crdt\nfunc f() {\nif a.calls++; a.denied == h {}\n}", []string{"crdt/a.go:3: the statement"}},
		{"a hidden call in a test", "crdt/a_test.go", "package crdt\nfunc f() { switch g(); x {} }", []string{"a line of its own"}},
		{"a field with the name of the variable", "crdt/a.go", "package crdt\nfunc f() { if n = 1; a.n > 0 {} }", []string{"a line of its own"}},
		{"a declaration in a header", "crdt/a.go", "package crdt\nfunc f() { if n := g(); ok {} }", nil},
		{"an assignment that the condition reads", "crdt/a.go", "package crdt\nfunc f() { if a.n, err = g(); a.n.big() {} }", nil},
		{"an assignment that a case reads", "crdt/a.go", "package crdt\nfunc f() { switch err = g(); { case err != nil: } }", nil},
		{"a test may import more", "crdt/a_test.go", "package crdt_test\nimport " + ours + `storage"`, nil},
		{"test tools are unrestricted", "test/sim/a.go", "package sim\nimport " + ours + `internal/feature/replica"`, nil},
		{
			"under a build tag", "ratelimit/a.go", "//go:build never\n\npackage ratelimit\nimport " + ours + `crdt"`,
			[]string{"ratelimit/a.go imports crdt"},
		},
		{"a new package of the product", "internal/core/extra/a.go", "package extra", []string{"extra", "has no row"}},

		{
			"pebble outside of storage", "node/a.go", "package node\nimport \"github.com/cockroachdb/pebble/v2/vfs\"",
			[]string{"node/a.go imports github.com/cockroachdb/pebble/v2/vfs", "allowed in storage"},
		},
		{"pebble in another's test", "node/a_test.go", "package node\nimport \"github.com/cockroachdb/pebble/v2\"", []string{"allowed in storage"}},
		{"pebble in storage's test", "storage/a_test.go", "package storage\nimport \"github.com/cockroachdb/pebble/v2\"", nil},
		{"serf below node", "internal/feature/replica/a.go", "package replica\nimport \"github.com/hashicorp/serf/serf\"", []string{"allowed in node"}},
		{"memberlist in api", "api/a.go", "package api\nimport \"github.com/hashicorp/memberlist\"", []string{"allowed in node"}},
		{"mux in node", "node/a.go", "package node\nimport \"github.com/gorilla/mux\"", []string{"allowed in api"}},
		{"mux in api", "api/a.go", "package api\nimport \"github.com/gorilla/mux\"", nil},

		{"a clock in the core", "ratelimit/a.go", "package ratelimit\nimport \"time\"\nvar _ = time.Now()", []string{"uses time.Now"}},
		{"a clock under another name", "crdt/a.go", "package crdt\nimport t \"time\"\nvar _ = t.Since", []string{"uses time.Since"}},
		{"a duration in the core", "crdt/a.go", "package crdt\nimport \"time\"\nconst d = time.Second", nil},
		{"a socket in the core", "internal/core/antientropy/a.go", "package antientropy\nimport \"net/http\"", []string{"imports net/http"}},
		{"a generator as an argument", "ratelimit/a.go", "package ratelimit\nimport \"math/rand/v2\"\nvar r *rand.Rand", nil},
		{"a global generator in the core", "ratelimit/a.go", "package ratelimit\nimport \"math/rand/v2\"\nvar n = rand.IntN(6)", []string{"uses math/rand/v2.IntN"}},
		{"the old generator in the core", "ratelimit/a.go", "package ratelimit\nimport \"math/rand\"", []string{"imports math/rand"}},
		{"a third-party package in the core", "crdt/a.go", "package crdt\nimport \"github.com/zeebo/xxh3\"", []string{"crdt may import the standard library"}},

		{"a vague directory", "test/util/a.go", "package util", []string{`package name "util"`}},
		{"a vague package clause", "test/x/a.go", "package helpers", []string{`package name "helpers"`}},
		{"testdata is ignored", "crdt/testdata/util/a.go", "package util", nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			files, err := load(fstest.MapFS{c.path: {Data: []byte(c.text)}})
			if err != nil {
				t.Fatal(err)
			}
			var lines []string
			for _, r := range rules() {
				lines = append(lines, r.violations(files)...)
			}
			if len(lines) != min(1, len(c.want)) {
				t.Fatalf("%d violations: %q", len(lines), lines)
			}
			for _, part := range c.want {
				if !strings.Contains(lines[0], part) {
					t.Errorf("%q does not contain %q", lines[0], part)
				}
			}
		})
	}
}

func TestLoadNamesTheFileThatDoesNotParse(t *testing.T) {
	_, err := load(fstest.MapFS{"crdt/bad.go": {Data: []byte("pakage crdt")}})
	if err == nil || !strings.Contains(err.Error(), "crdt/bad.go") {
		t.Errorf("got %v", err)
	}
	if _, err := load(brokenFS{}); err == nil {
		t.Error("no error from a file system that cannot be read")
	}
}

type brokenFS struct{}

func (brokenFS) Open(string) (fs.File, error) { return nil, fs.ErrPermission }

// Imports that form a cycle, or name a package without a row, are a mistake in the table itself.
func TestTableHasNoCycle(t *testing.T) {
	placed := map[string]bool{}
	for len(placed) < len(packages) {
		before := len(placed)
		for _, r := range packages {
			if !slices.ContainsFunc(r.imports, func(p string) bool { return !placed[p] }) {
				placed[r.path] = true
			}
		}
		if len(placed) == before {
			t.Fatalf("the other packages import each other, or one without a row; without a cycle are %v", placed)
		}
	}
}

func TestEachPackageStatesItsJob(t *testing.T) {
	for _, r := range packages {
		if r.job == "" {
			t.Errorf("%s has no job: state it in one sentence", r.path)
		}
	}
}

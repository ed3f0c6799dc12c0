package archtest

import (
	"slices"
	"testing"
)

func TestGroupsMustNotImportEachOther(t *testing.T) {
	files := []source{
		{path: "api/a.go", pkg: "api", imports: []string{module + "/internal/core/hold"}},
		{path: "internal/service/a.go", pkg: "internal/service", imports: []string{module + "/api"}},
		{path: "internal/core/bucket/a_test.go", pkg: "internal/core/bucket", test: true, imports: []string{module + "/api"}},
	}
	if lines := noGroupsImportEachOther().violations(files); len(lines) > 0 {
		t.Errorf("without a cycle: %q", lines)
	}
	files = append(files, source{path: "internal/core/bucket/a.go", pkg: "internal/core/bucket", imports: []string{module + "/api/wire"}})
	want := []string{"api and internal/core import each other, in api/a.go and internal/core/bucket/a.go"}
	if lines := noGroupsImportEachOther().violations(files); !slices.Equal(lines, want) {
		t.Errorf("got %q, want %q", lines, want)
	}
}

func TestANewPackageBelongsUnderInternal(t *testing.T) {
	files := []source{{path: "node/cache/a.go", pkg: "node/cache"}, {path: "internal/cache/a.go", pkg: "internal/cache"}, {pkg: "client"}}
	want := []string{"node/cache/a.go: other modules could import package node/cache; move it under internal/"}
	if lines := onlyStablePackagesAreImportable().violations(files); !slices.Equal(lines, want) {
		t.Errorf("got %q, want %q", lines, want)
	}
}

package main

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// listedPackage is what `go list` tells about a package.
type listedPackage struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string
	Module          struct{ Main bool }
}

type importerFunc func(path string) (*types.Package, error)

func (f importerFunc) Import(path string) (*types.Package, error) { return f(path) }

// TestCompilesForOtherSystems checks the types of clawd with the files that each system selects. A build, as by `make build-test`, would
// take minutes, because it compiles every dependency again.
func TestCompilesForOtherSystems(t *testing.T) {
	t.Parallel()
	positions, parsed := token.NewFileSet(), map[string]*ast.File{}
	for system, machine := range map[string]string{"windows": "amd64", "darwin": "arm64"} {
		list := exec.Command("go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap,Module", ".")
		list.Env = append(os.Environ(), "GOOS="+system, "GOARCH="+machine, "CGO_ENABLED=0")
		list.Stderr = t.Output()
		listing, err := list.Output()
		if err != nil {
			t.Fatalf("go list for %s: %v", system, err)
		}
		checked := map[string]*types.Package{"unsafe": types.Unsafe}
		for packages := json.NewDecoder(bytes.NewReader(listing)); packages.More(); { // Each package follows its dependencies.
			var p listedPackage
			must(packages.Decode(&p))
			if checked[p.ImportPath] != nil {
				continue
			}
			var files []*ast.File
			for _, name := range p.GoFiles {
				path := filepath.Join(p.Dir, name)
				if parsed[path] == nil {
					parsed[path], err = parser.ParseFile(positions, path, nil, parser.SkipObjectResolution)
					must(err)
				}
				files = append(files, parsed[path])
			}
			config := types.Config{IgnoreFuncBodies: !p.Module.Main, Sizes: types.SizesFor("gc", machine)}
			config.Importer = importerFunc(func(path string) (*types.Package, error) {
				if vendored, ok := p.ImportMap[path]; ok {
					path = vendored
				}
				return checked[path], nil
			})
			if checked[p.ImportPath], err = config.Check(p.ImportPath, positions, files, nil); err != nil {
				t.Fatalf("on %s: %v", system, err)
			}
		}
		if checked["github.com/openclaw/clawd/internal/cli/launch"] == nil {
			t.Errorf("the list for %s lacks the packages of clawd", system)
		}
	}
}

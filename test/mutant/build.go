package mutant

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Binaries carry all planted bugs.
type Binaries struct {
	From uint64 // first seed of each search; 0 = see knownSeeds

	dir, root string
	hunt      string            // the simulator
	tests     map[string]string // by package
}

// Root is the directory of the module that the working directory is in.
func Root(ctx context.Context) (string, error) {
	mod, err := exec.CommandContext(ctx, "go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("find the source tree: %w", err)
	}
	return filepath.Dir(strings.TrimSpace(string(mod))), nil
}

// Build builds, from the source tree under root, the binaries that search for the bugs that pick accepts. The caller
// removes them.
func Build(ctx context.Context, root string, pick func(*Mutant) bool) (*Binaries, error) {
	dir, err := os.MkdirTemp("", "clawd-mutants-")
	if err != nil {
		return nil, err
	}
	b := &Binaries{dir: dir, root: root, hunt: filepath.Join(dir, "hunt"), tests: make(map[string]string)}
	if err := b.build(ctx, pick); err != nil {
		b.Remove()
		return nil, err
	}
	return b, nil
}

func (b *Binaries) build(ctx context.Context, pick func(*Mutant) bool) error {
	all := All()
	overlay, err := Weave(b.root, b.dir, all)
	if err != nil {
		return err
	}
	if err := compile(ctx, b.root, "build", "-overlay", overlay, "-buildvcs=false", "-o", b.hunt, "./test/mutant/hunt"); err != nil {
		return err
	}
	for i := range all {
		pkg, _ := splitTest(all[i].Test)
		if pkg == "" || b.tests[pkg] != "" || !pick(&all[i]) {
			continue
		}
		b.tests[pkg] = filepath.Join(b.dir, strings.ReplaceAll(pkg, "/", "-")+".test")
		if err := compile(ctx, b.root, "test", "-c", "-vet=off", "-overlay", overlay, "-o", b.tests[pkg], "./"+pkg); err != nil {
			return err
		}
	}
	return nil
}

// splitTest splits "internal/core/refill.TestX" into the package and the test.
func splitTest(test string) (pkg, name string) {
	pkg, name, _ = strings.Cut(test, ".")
	return pkg, name
}

// Remove removes the binaries.
func (b *Binaries) Remove() { _ = os.RemoveAll(b.dir) } // a temporary directory

func compile(ctx context.Context, root string, args ...string) error {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}

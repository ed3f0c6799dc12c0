//go:build system && accidents

package ledger

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"unsafe"
)

var source = flag.String("source", "../..", "the source tree whose nodes live through the year")

// buildWithSettableClock builds clawd with an overlay, so that the product has no code that sets a
// clock. Timers keep real time, so the overlay also lets the collection begin more often.
func buildWithSettableClock(t *testing.T) string { return buildTreeWithSettableClock(t, *source) }

func buildTreeWithSettableClock(t *testing.T, tree string) string {
	root, err := filepath.Abs(tree)
	must(t, err)
	clock, err := filepath.Abs("testdata/settableclock.go.txt")
	must(t, err)
	options := filepath.Join(root, "node", "options.go")
	text, err := os.ReadFile(options)
	must(t, err)
	before, after, found := strings.Cut(string(text), "o.Now = time.Now\n")
	if !found {
		t.Fatalf("%s does not set the default of the clock", options)
	}
	dir := t.TempDir()
	patched := filepath.Join(dir, "options.go")
	must(t, os.WriteFile(patched, []byte(before+"o.Now = settableNow\no.tuning.collectInterval = time.Second / 4\n"+after), 0o600))
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{options: patched, filepath.Join(root, "node", "settable.go"): clock}})
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o600))

	binary := filepath.Join(dir, "clawd")
	build := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-buildvcs=false", "-overlay", filepath.Join(dir, "overlay.json"),
		"-ldflags", "-X github.com/openclaw/clawd/internal/buildinfo.version=settable-clock", "-o", binary, "./cmd/clawd")
	build.Dir = root
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return binary
}

// sharedOffset creates a file with nanoseconds that running nodes add to their clock.
func sharedOffset(t *testing.T, dir, name string) *atomic.Int64 {
	must(t, os.MkdirAll(dir, 0o750))
	file, err := os.Create(filepath.Join(dir, name))
	must(t, err)
	defer file.Close()
	must(t, file.Truncate(8))
	word, err := syscall.Mmap(int(file.Fd()), 0, 8, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	must(t, err)
	return (*atomic.Int64)(unsafe.Pointer(&word[0]))
}

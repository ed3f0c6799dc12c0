//go:build system

package observability

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/marked"
)

var write = flag.Bool("write", false, "write the table of metrics of docs/reference/metrics.md")

// tableIsTrue checks that the page lists exactly the metrics that nodes export, with the same descriptions.
func tableIsTrue(t *testing.T, ctx context.Context, f *cluster.Cluster) {
	t.Helper()
	path := filepath.Join(root, "docs/reference/metrics.md")
	page, err := os.ReadFile(path)
	must(t, err)
	_, have, _, err := marked.Between(string(page), "metrics")
	must(t, err)
	want := table(shown(t, ctx, f))
	if have == want {
		return
	}
	if *write {
		must(t, marked.Rewrite(path, "metrics", want))
		return
	}
	for line := range strings.Lines(want) {
		if !strings.Contains(have, line) {
			t.Errorf("docs/reference/metrics.md lacks: %s", line)
		}
	}
	for line := range strings.Lines(have) {
		if !strings.Contains(want, line) {
			t.Errorf("docs/reference/metrics.md says what no node shows: %s", line)
		}
	}
	t.Log("make reference brings it up to date")
}

func table(metrics map[string]metric) string {
	var b strings.Builder
	b.WriteString("| metric | kind | what it says |\n|---|---|---|\n")
	for _, name := range slices.Sorted(maps.Keys(metrics)) {
		if strings.HasPrefix(name, "clawd_") || strings.HasPrefix(name, "openclaw_") {
			m := metrics[name]
			fmt.Fprintf(&b, "| `%s` | %s | %s |\n", name, m.kind, strings.ReplaceAll(m.help, "|", "\\|"))
		}
	}
	return b.String()
}

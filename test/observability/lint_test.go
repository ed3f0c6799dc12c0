//go:build system

package observability

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"os/exec"
	"testing"

	"github.com/openclaw/clawd/test/cluster"
)

// metricsAreWellFormed has promtool check the names, units and help texts of a node's metrics after load.
func metricsAreWellFormed(t *testing.T, ctx context.Context, f *cluster.Cluster) {
	t.Helper()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+f.Nodes()[0].HTTP+"/metrics", nil)
	must(t, err)
	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	body, err := io.ReadAll(resp.Body)
	must(t, errors.Join(err, resp.Body.Close()))
	check := exec.CommandContext(ctx, needed(t, "promtool"), "check", "metrics")
	check.Stdin = bytes.NewReader(body)
	if out, err := check.CombinedOutput(); err != nil || len(bytes.TrimSpace(out)) > 0 {
		t.Errorf("promtool check metrics: %v\n%s", err, out)
	}
}

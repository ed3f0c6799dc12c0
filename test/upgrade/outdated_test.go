//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/filetree"
)

// With -short, only the last release is built, and this test has nothing to do. The tests of
// package node then cover the rule.
func TestNoNodeWorksBesideAnOlderReleaseThanTheLast(t *testing.T) {
	forReleasesSince(t, 1, func(t *testing.T, r release) {
		if r == lastRelease(t) {
			return
		}
		skipRelease(t, r)
		if r.version == "0.8.0" {
			lockedStoreIsRestored(t, r)
		}
	})
}

func skipRelease(t *testing.T, r release) {
	before, now := binaries(t, r)
	f, ctx := cluster.New(before, t.TempDir()), within(t)
	t.Cleanup(func() { end(t, f) })
	a, err := f.Add("a")
	must(t, err)
	b, err := f.Add("b")
	must(t, err)
	must(t, f.StartAll(ctx))
	must(t, putKey(t, a, "kept", "1"))
	must(t, failure(cluster.Converged(ctx, a, b)))

	// A rolling upgrade is refused, and the old release can go on.
	must(t, a.Stop())
	store := filetree.Read(t, datadir.Store(a.DataDir()))
	a.SetBinary(now)
	must(t, a.Launch())
	if code, err := a.Ended(ctx); err != nil || code == 0 || !strings.Contains(a.Log(), "stop all nodes and start them with this version") {
		t.Fatalf("the start beside an outdated member ends with %d, %v", code, err)
	}
	if !maps.Equal(store, filetree.Read(t, datadir.Store(a.DataDir()))) {
		t.Error("the start has changed the store")
	}

	// The remedy works, and a member that starts with the old release by mistake is refused.
	must(t, b.Kill())
	must(t, a.Start(ctx))
	must(t, b.Launch())
	must(t, cluster.Until(ctx, func(ctx context.Context) error {
		if health := get(t, a.Client, "/readyz?verbose"); !strings.Contains(health, "an older release runs on b") {
			return fmt.Errorf("the status is %s", health)
		}
		return ctx.Err()
	}))
	must(t, putKey(t, a, "new", "2"))
	must(t, b.Kill())
	b.SetBinary(now)
	must(t, b.Start(ctx))
	must(t, cluster.Until(ctx, func(ctx context.Context) error { return hasKeys(ctx, b, map[string]string{"kept": "1", "new": "2"}) }))
}

// lockedStoreIsRestored repeats a fault of 0.8.0, whose last node could leave its cluster.
func lockedStoreIsRestored(t *testing.T, r release) {
	before, now := binaries(t, r)
	f := cluster.New(before, t.TempDir())
	t.Cleanup(func() { end(t, f) })
	n, err := f.Add("last")
	must(t, err)
	must(t, f.StartAll(within(t)))
	must(t, ask(t.Context(), n, "PUT /v1/policies/bots", `{"match":"bot","capacity":9,"window":{"unit":"month"},"mode":"strict"}`))
	must(t, putKey(t, n, "kept", "1"))
	must(t, n.Client.Cluster.Leave(t.Context()))
	_, err = n.Ended(within(t))
	must(t, err)

	n.SetBinary(now)
	must(t, n.Launch())
	_, err = n.Ended(within(t))
	must(t, err)
	_, remedy, _ := strings.Cut(n.Log(), "keep its data with 'clawd ")
	remedy, _, found := strings.Cut(remedy, "'")
	if !found {
		t.Fatalf("the start names no remedy:\n%s", n.Log())
	}
	runIn(t, t.TempDir(), nil, now, strings.Fields(remedy)...)
	must(t, n.Start(within(t)))
	must(t, hasKeys(t.Context(), n, map[string]string{"kept": "1"}))
	must(t, ask(t.Context(), n, "POST /v1/agents/bot/consume", `{"tokens":9}`))
}

//go:build upgrade

package upgrade

import (
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/cluster"
)

// A node of 0.9.0 must not take such a pool for one without a limit. Its answer no_pool makes middlewares warn.
func TestAPoolThatLearnsWaitsForTheUpgradeAndSurvivesARollback(t *testing.T) {
	before, now := binaries(t, release{version: "0.9.0"})
	f, ctx := cluster.New(before, t.TempDir()), within(t)
	t.Cleanup(func() { end(t, f) })
	a, err := f.Add("a")
	must(t, err)
	b, err := f.Add("b")
	must(t, err)
	must(t, f.StartAll(ctx))
	restart := func(n *cluster.Node, binary string) {
		must(t, n.Stop())
		n.SetBinary(binary)
		must(t, n.Start(ctx))
		must(t, failure(cluster.Converged(ctx, a, b)))
	}
	expectTurn := func(n *cluster.Node, want wire.TurnState) {
		t.Helper()
		answer, err := n.Client.Pools.Turn(ctx, "customer", &wire.Turn{ID: n.Name, State: wire.TurnWaiting, Upstream: "api"})
		if err != nil || answer.State != want {
			t.Errorf("%s answers %+v, %v; want %s", n.Name, answer, err, want)
		}
	}
	pool := client.Pool{Name: "api", Upstream: "api", LearnSlots: true}

	restart(a, now)
	if _, err := a.Client.Pools.Put(ctx, pool); err == nil || !strings.Contains(err.Error(), "cannot learn the slots of a pool") {
		t.Fatalf("a pool that learns, beside 0.9.0: %v", err)
	}
	restart(b, now)
	must(t, failure(a.Client.Pools.Put(ctx, pool)))
	must(t, failure(cluster.Converged(ctx, a, b)))

	// Each node goes back once, so the one that would keep the queue does, too.
	for old, upgraded := range map[*cluster.Node]*cluster.Node{a: b, b: a} {
		restart(old, before)
		expectTurn(old, wire.TurnNoPool)
		expectTurn(upgraded, wire.TurnRunning)
		if got, err := upgraded.Client.Pools.Get(ctx, "api", 0); err != nil || got.Queue == nil || got.Queue.Node != upgraded.Name {
			t.Errorf("beside 0.9.0, %s has the queue %+v, %v", upgraded.Name, got.Queue, err)
		}
		restart(old, now)
		if got, err := old.Client.Pools.Get(ctx, "api", 0); err != nil || got.Pool != pool {
			t.Errorf("after its second upgrade, %s has the pool %+v, %v", old.Name, got.Pool, err)
		}
	}
}

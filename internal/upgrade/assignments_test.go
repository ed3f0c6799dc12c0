//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/cluster"
)

func TestNoEarlierReleaseIgnoresAnAssignment(t *testing.T) {
	forReleases(t, assignBeside, lastRelease)
}

func assignBeside(t *testing.T, release string) {
	before, now := binaries(t, release)
	f, ctx := cluster.New(now, t.TempDir()), within(t)
	t.Cleanup(func() { end(t, f) })
	a, err := f.Add("a")
	must(t, err)
	b, err := f.Add("b")
	must(t, err)
	must(t, f.StartAll(ctx))
	restart := func(n *cluster.Node, binary string) error {
		must(t, n.Stop())
		n.SetBinary(binary)
		return n.Start(ctx)
	}
	plan := client.Assignment{Agent: "c", Policy: "pro"}
	answers := func(want string) {
		t.Helper()
		must(t, cluster.Until(ctx, func(ctx context.Context) error {
			if got := fmt.Sprint(failure(a.Client.Agents.CheckAssignments(ctx, []client.Assignment{plan}))); !strings.Contains(got, want) {
				return fmt.Errorf("an assignment gets %s, want %s", got, want)
			}
			return nil
		}))
	}
	pro := client.Policy{Name: "pro", Capacity: 5000, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(1)}
	must(t, failure(a.Client.Policies.Put(ctx, pro)))
	must(t, restart(b, before)) // until the first assignment, a node can go back
	answers("the member b runs")
	must(t, restart(b, now))
	answers("<nil>")
	must(t, failure(a.Client.Agents.Assign(ctx, plan)))
	must(t, cluster.Until(ctx, func(ctx context.Context) error { return failure(b.Client.Agents.Assignment(ctx, "c")) }))

	edge, err := f.Add("e", "--role", "edge")
	must(t, err)
	edge.SetBinary(before)
	must(t, edge.Start(ctx))
	answers("the edge node e runs")
	must(t, failure(edge.Client.Agents.Consume(ctx, "c", 4000))) // more than the default policy ever allows
	must(t, edge.Stop())

	late, err := f.Add("late") // it gets the assignment in a snapshot
	must(t, err)
	must(t, late.Start(ctx))
	for _, n := range []*cluster.Node{b, late} {
		if err := restart(n, before); err == nil || !strings.Contains(n.Log(), "schema 5") {
			t.Fatalf("the earlier release opens the assignments of %s: %v", n.Name, err)
		}
		n.SetBinary(now)
		must(t, n.Start(ctx))
		must(t, failure(n.Client.Agents.Assignment(ctx, "c")))
	}
}

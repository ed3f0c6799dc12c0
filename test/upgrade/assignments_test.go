//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/cluster"
)

func TestNoEarlierReleaseIgnoresAnAssignment(t *testing.T) {
	forReleases(t, assignBeside, seventhRelease)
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

// The eighth release writes schema 5, assignments and members.json.
func TestAssignmentsOfTheEighthReleaseSurviveAnUpgradeAndARollback(t *testing.T) {
	before, now := binaries(t, lastRelease)
	f, ctx := cluster.New(before, t.TempDir()), within(t)
	t.Cleanup(func() { end(t, f) })
	a, err := f.Add("a")
	must(t, err)
	must(t, failure(f.Add("b")))
	must(t, f.StartAll(ctx))
	pro := fromJSON[client.Policy](t, `{"name":"pro","limits":[{"name":"monthly","capacity":5000,"window":{"unit":"month"}}]}`)
	must(t, failure(a.Client.Policies.Put(ctx, pro)))
	must(t, failure(a.Client.Agents.Assign(ctx, client.Assignment{Agent: "c", Policy: "pro", MonthStart: 15})))
	must(t, failure(a.Client.Agents.Consume(ctx, "c", 4000)))
	want, err := a.Client.Agents.Assignment(ctx, "c")
	must(t, err)
	must(t, failure(cluster.Converged(ctx, f.Nodes()...)))

	for _, binary := range []string{now, before} {
		for _, n := range f.Nodes() {
			must(t, n.Stop())
			n.SetBinary(binary)
			must(t, n.Start(ctx))
			got, err := n.Client.Agents.Assignment(ctx, "c")
			if err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s with %s has the assignment %+v, %v; want %+v", n.Name, binary, got, err, want)
			}
			d, err := n.Client.Agents.Consume(ctx, "c", 1001)
			if err != nil || d.Allowed {
				t.Errorf("%s with %s has forgotten the usage: %+v, %v", n.Name, binary, d, err)
			}
		}
	}
}

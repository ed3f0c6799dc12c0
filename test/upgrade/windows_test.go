//go:build upgrade

package upgrade

import (
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/cluster"
)

func TestWindowsLimitBesideTheLastReleaseAndAfterARollback(t *testing.T) {
	before, now := binaries(t, lastRelease(t))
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
	checkUsage := func(n *cluster.Node) {
		if d, err := n.Client.Agents.Consume(ctx, "bot", 3); err != nil || d.Allowed || d.Limit != 10 || d.Remaining != 2 {
			t.Errorf("%s answers %+v, %v; want 2 of 10 tokens left", n.Name, d, err)
		}
	}
	window := fromJSON[client.Policy](t, `{"name":"bot","capacity":10,"interval_seconds":86400,"algorithm":"sliding-window"}`)
	named := client.InlinePolicy{Capacity: 5, IntervalSeconds: ratelimit.Whole(86400), Algorithm: ratelimit.SlidingWindow, Name: "export"}

	restart(a, now)
	must(t, failure(a.Client.Agents.ConsumeInline(ctx, "user", 4, named)))
	must(t, failure(a.Client.Policies.Put(ctx, window)))
	must(t, failure(a.Client.Agents.Consume(ctx, "bot", 8)))
	must(t, failure(cluster.Converged(ctx, a, b)))
	checkUsage(b)

	restart(b, now)
	for _, binary := range []string{before, now} {
		for _, n := range f.Nodes() {
			restart(n, binary)
			checkUsage(n)
		}
	}
	if got, err := a.Client.Policies.Get(ctx, "bot"); err != nil || got.Algorithm != ratelimit.SlidingWindow {
		t.Errorf("after the second upgrade, the policy is %+v, %v", got, err)
	}
	if d, err := a.Client.Agents.ConsumeInline(ctx, "user", 2, named); err != nil || d.Allowed {
		t.Errorf("the named limit has forgotten its usage: %+v, %v", d, err)
	}
}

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

// A budget becomes strict only after the last member was upgraded, and keeps what the first release consumed.
func TestAStrictLimitWaitsForTheUpgrade(t *testing.T) {
	before, now := binaries(t, firstRelease)
	f := cluster.New(now, t.TempDir())
	t.Cleanup(func() { end(t, f) })
	for _, name := range []string{"a", "b"} {
		_, err := f.Add(name)
		must(t, err)
	}
	a, b := f.Nodes()[0], f.Nodes()[1]
	b.SetBinary(before)
	must(t, f.StartAll(within(t)))
	p := client.Policy{Name: "bot", Capacity: 100, Durability: ratelimit.Sync, Terms: ratelimit.Terms{Window: &ratelimit.Window{Unit: ratelimit.Monthly}}}
	_, err := b.Client.Policies.Put(t.Context(), p)
	must(t, err)
	consume := func(ctx context.Context, n *cluster.Node, tokens int64) error {
		d, err := n.Client.Agents.Consume(ctx, "bot", tokens)
		if err != nil {
			return err
		}
		return d.Err()
	}
	must(t, consume(t.Context(), b, 40))

	p.Mode = ratelimit.ModeStrict
	if _, err := a.Client.Policies.Put(t.Context(), p); err == nil || !strings.Contains(err.Error(), "upgrade") {
		t.Fatalf("beside the first release, a strict limit is answered with %v", err)
	}
	must(t, b.Kill())
	b.SetBinary(now)
	must(t, b.Start(within(t)))
	must(t, cluster.Until(within(t), func(ctx context.Context) error {
		_, err := a.Client.Policies.Put(ctx, p)
		return err
	}))
	must(t, cluster.Until(within(t), func(ctx context.Context) error {
		x, err := b.Client.Agents.Explain(ctx, "bot", 0)
		if why := strings.Join(x.Why, " "); err == nil && !strings.Contains(why, "b (30 left), a (30 left)") {
			err = fmt.Errorf("the nodes have not divided the rest: %s", why)
		}
		return err
	}))
	must(t, cluster.Until(within(t), func(ctx context.Context) error { return consume(ctx, a, 60) }))
	if consume(t.Context(), b, 1) == nil {
		t.Error("the budget is exceeded")
	}
}

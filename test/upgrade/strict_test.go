//go:build upgrade

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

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

// The nodes go through all phases of an upgrade and a rollback while a client spends strict limits on each of them.
func TestARollingUpgradeKeepsStrictLimits(t *testing.T) {
	const capacity = 3000
	before, now := binaries(t, lastRelease)
	f := cluster.New(now, t.TempDir())
	t.Cleanup(func() { end(t, f) })
	for _, name := range []string{"a", "b", "c"} {
		n, err := f.Add(name)
		must(t, err)
		n.SetBinary(before)
	}
	must(t, f.StartAll(within(t)))
	nodes := f.Nodes()
	for _, terms := range []string{`"name":"budget","window":{"unit":"month"}`, `"name":"rate","refill_rate":1,"interval_seconds":86400`} {
		p := fromJSON[client.Policy](t, fmt.Sprintf(`{%s,"capacity":%d,"mode":"strict"}`, terms, capacity))
		for _, n := range nodes {
			must(t, cluster.Until(within(t), func(ctx context.Context) error {
				_, err := n.Client.Policies.Put(ctx, p)
				return err
			}))
		}
	}
	admitted, unanswered := map[string]int64{}, map[string]int64{}
	spend := func(agent string, tokens int64) {
		for _, n := range nodes {
			if d, err := n.Client.Agents.Consume(t.Context(), agent, tokens); err == nil && d.Allowed {
				admitted[agent] += tokens
			} else if err != nil && !errors.Is(err, client.ErrUnreachable) {
				unanswered[agent] += tokens
			}
		}
	}
	for _, p := range phases {
		n, restarted := nodes[p.node], make(chan error, 1)
		go func() {
			err := n.Stop()
			n.SetBinary(before)
			if p.new {
				n.SetBinary(now)
			}
			restarted <- errors.Join(err, n.Start(within(t)), f.Assembled(within(t), nodes...))
		}()
		for calls := 0; len(restarted) == 0 && calls < 50; calls++ {
			spend("budget", 1)
			spend("rate", 1)
			rest(t, 20*time.Millisecond)
		}
		must(t, <-restarted)
	}
	must(t, cluster.Until(within(t), func(context.Context) error {
		spend("budget", 10)
		if admitted["budget"]+unanswered["budget"] < capacity*99/100 {
			return fmt.Errorf("only %d of %d tokens of the budget are usable", admitted["budget"], capacity)
		}
		return nil
	}))
	for agent := range admitted {
		for range 120 {
			spend(agent, 10)
		}
		t.Logf("%s: %d of %d admitted", agent, admitted[agent], capacity)
		if admitted[agent] > capacity {
			t.Errorf("%s exceeds its limit", agent)
		}
	}
}

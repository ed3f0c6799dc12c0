//go:build upgrade

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/cluster"
)

// The nodes go through all phases of an upgrade and a rollback while a client spends strict limits on each of them.
func TestARollingUpgradeKeepsStrictLimits(t *testing.T) {
	const capacity = 3000
	before, now := binaries(t, lastRelease(t))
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

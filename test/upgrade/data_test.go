//go:build upgrade

package upgrade

import (
	"context"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/cluster"
)

// The last release writes holds, rights to a strict limit, detail rows, a stop, a correction and a
// closing period. Both versions then read them alike, in one cluster.
func TestBothReleasesReadHoldsAndBillsAlike(t *testing.T) {
	t.Parallel()
	before, now := binaries(t, lastRelease(t))
	f, ctx := cluster.New(now, t.TempDir()), within(t)
	t.Cleanup(func() { end(t, f) })
	for _, name := range []string{"a", "b"} {
		n, err := f.Add(name)
		must(t, err)
		n.SetBinary(before)
	}
	must(t, f.StartAll(ctx))
	upgraded, old := f.Nodes()[0], f.Nodes()[1]
	c := upgraded.Client

	must(t, c.Usage.SetClosing(ctx, 7))
	event := billUsage(t, upgraded, 276)[0]
	event.EventID, event.Session = "in a session", "chat"
	_, err := c.Usage.Record(ctx, event)
	must(t, err)
	_, err = c.Usage.Void(ctx, "4", "a test call")
	must(t, err)
	_, err = c.Agents.Stop(ctx, "loop*", "it loops")
	must(t, err)
	must(t, cluster.Until(ctx, func(ctx context.Context) error {
		_, err := c.Policies.Put(ctx, fromJSON[client.Policy](t, `{"name":"strict","capacity":100,"mode":"strict","window":{"unit":"month"}}`))
		return err
	}))
	var held client.HoldDecision
	must(t, cluster.Until(ctx, func(ctx context.Context) (err error) {
		if held, err = c.Holds.Create(ctx, "strict", fromJSON[client.HoldRequest](t, `{"tokens":70,"ttl_seconds":3600}`)); err != nil {
			return err
		}
		return held.Err()
	}))

	state := func(c *client.Client) string {
		sessions, err := c.Usage.OfTenant(ctx, client.StatementOptions{From: time.Now().AddDate(0, 0, -3), GroupBy: "session"})
		must(t, err)
		stops, err := c.Agents.Stops(ctx, client.ListOptions{})
		must(t, err)
		hold, err := c.Holds.Get(ctx, held.ID)
		must(t, err)
		closing, err := c.Usage.Closing(ctx)
		must(t, err)
		return comparableJSON(t, sessions.Items, stops, hold.State, hold.Tokens, closing.Days)
	}
	want := sameStatements(t, upgraded, old) + state(c)
	must(t, upgraded.Stop())
	upgraded.SetBinary(now)
	must(t, upgraded.Start(ctx))
	if got := sameStatements(t, upgraded, old) + state(upgraded.Client); got != want {
		t.Errorf("after the upgrade:\n%s\nbefore:\n%s", got, want)
	}

	_, err = upgraded.Client.Holds.Settle(ctx, held.ID, 40)
	must(t, err)
	must(t, cluster.Until(ctx, func(ctx context.Context) error {
		d, err := old.Client.Agents.Consume(ctx, "strict", 60)
		if err != nil {
			return err
		}
		return d.Err()
	}))
	if d, err := upgraded.Client.Agents.Consume(ctx, "strict", 1); err != nil || d.Allowed {
		t.Errorf("beyond the strict budget: %+v, %v", d, err)
	}
}

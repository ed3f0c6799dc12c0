//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"reflect"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/cluster"
)

func TestARepeatedReservationCountsOnceThroughAnUpgradeAndARollback(t *testing.T) {
	before, now := binaries(t, lastRelease(t))
	f, ctx := cluster.New(before, t.TempDir()), within(t)
	t.Cleanup(func() { end(t, f) })
	a, err := f.Add("a")
	must(t, err)
	b, err := f.Add("b")
	must(t, err)
	must(t, f.StartAllWithSchema5(ctx))
	restart := func(n *cluster.Node, binary string) {
		must(t, n.Stop())
		n.SetBinary(binary)
		must(t, n.Start(ctx))
	}
	reserve := func(c *client.Client, key string) (client.HoldDecision, error) {
		return c.Holds.Create(client.WithIdempotencyKey(ctx, key), "bot", client.HoldRequest{Tokens: new(int64(10))})
	}
	first := map[string]client.HoldDecision{}
	call := func(n *cluster.Node, key string) {
		d, err := reserve(n.Client, key)
		must(t, err)
		first[key] = d
		usage := client.HoldUsage{Model: "m", Usage: rating.Usage{InputTokens: 10}}
		must(t, failure(n.Client.Holds.SettleWith(ctx, d.ID, client.Settlement{Usage: &usage})))
		must(t, failure(cluster.Converged(ctx, a, b)))
	}
	repeat := func(c *client.Client, key string) {
		t.Helper()
		if d, err := reserve(c, key); err != nil || !reflect.DeepEqual(d, first[key]) {
			t.Errorf("the repetition of %s gets %+v, %v; want %+v", key, d, err, first[key])
		}
	}

	call(b, "clawd-retry:of-the-last-release")
	restart(a, now)
	call(a, "clawd-retry:beside-the-last-release")
	repeat(a.Client, "clawd-retry:of-the-last-release")
	repeat(b.Client, "clawd-retry:beside-the-last-release")

	restart(b, now)
	call(b, "clawd-retry:packed")
	call(b, "stated")
	repeat(a.Client, "clawd-retry:packed")

	restart(b, before)
	repeat(b.Client, "stated")
	repeat(b.Client, "clawd-retry:packed")

	must(t, cluster.Until(ctx, func(ctx context.Context) error {
		total, err := cluster.Totals(ctx, "bot", a, b)
		if want := 10 * len(first); err == nil && int(total) != want {
			return fmt.Errorf("%d tokens are consumed, want %d", total, want)
		}
		return err
	}))
}

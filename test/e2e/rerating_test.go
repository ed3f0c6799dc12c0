//go:build system

package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/cluster"
)

// A node is killed as soon as it has acknowledged the correction of a price, and again as soon as the budget has moved.
func TestReratingResumesAfterKillNine(t *testing.T) {
	t.Parallel()
	const events = 10_000 // each costs a dollar, and then a cent
	_, nodes := started(t, "a")
	n, ctx := nodes[0], within(t, 3*time.Minute)
	putPolicy(t, client.Policy{Name: "bot", Limits: []ratelimit.LimitSpec{{
		Name: "spend", Unit: ratelimit.Money, Capacity: ratelimit.WholeQuantity(events), Terms: ratelimit.Terms{Window: &ratelimit.Window{Unit: ratelimit.Monthly}},
	}}}, n)
	price := client.Price{Model: "m", Currency: "USD", PerRequest: rating.Unit}
	_, err := n.Client.Prices.Put(ctx, price)
	must(t, err)
	batch := make([]client.UsageEvent, 1000)
	for at := 0; at < events; at += len(batch) {
		for i := range batch {
			batch[i] = client.UsageEvent{EventID: fmt.Sprint(at + i), Agent: "bot", Model: "m", Consume: true}
		}
		_, err := n.Client.Usage.RecordAll(ctx, batch)
		must(t, err)
	}
	price.PerRequest /= 100
	_, err = n.Client.Prices.Correct(ctx, price, "typing error")
	must(t, err)
	want := ratelimit.WholeQuantity(events - events/100)
	for _, least := range []ratelimit.Quantity{1, want} {
		must(t, n.Kill())
		must(t, n.Start(ctx))
		must(t, cluster.Until(ctx, func(ctx context.Context) error {
			a, err := n.Client.Agents.Get(ctx, "bot")
			if err != nil {
				return err
			}
			if left := a.Limits[0].Remaining; left < least || left > want {
				return fmt.Errorf("%v left, want %v", left, want)
			}
			t.Logf("%v of %v have returned", a.Limits[0].Remaining, want)
			return nil
		}))
		_, err = n.Client.KV.Put(ctx, "k", nil, client.PutOptions{}) // waits for the disk, so the progress is there, too
		must(t, err)
	}
}

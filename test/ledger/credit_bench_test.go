package ledger

import (
	"cmp"
	"context"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/cluster"
)

// BenchmarkPrepaidCall reports what the durability sync adds to a call under strict credit. One
// caller takes turns between a policy with the default and one that states reserve, on one node.
func BenchmarkPrepaidCall(b *testing.B) {
	nodes := cluster.New(clawd(b), b.TempDir())
	b.Cleanup(func() { must(b, nodes.Close()) })
	n, err := nodes.Add("a")
	must(b, err)
	must(b, nodes.StartAll(b.Context()))
	credit := ratelimit.LimitSpec{Name: "credit", Unit: ratelimit.Money, Capacity: ratelimit.WholeQuantity(1_000_000), Prepaid: true}
	credit.Mode = ratelimit.ModeStrict
	for name, durability := range map[string]ratelimit.Durability{"sync": "", "reserve": ratelimit.Reserve} {
		_, err := n.Client.Policies.Put(b.Context(), client.Policy{Name: name, Durability: durability, Limits: []ratelimit.LimitSpec{credit}})
		must(b, err)
	}
	dollar := &wire.Amounts{Money: new(ratelimit.WholeQuantity(1))}
	for kind, call := range map[string]func(ctx context.Context, agent string) error{
		"consume": func(ctx context.Context, agent string) error {
			d, err := n.Client.Agents.ConsumeAmounts(ctx, agent, wire.ConsumeRequest{Amounts: dollar})
			return cmp.Or(err, d.Err())
		},
		"reservation": func(ctx context.Context, agent string) error {
			d, err := n.Client.Holds.Create(ctx, agent, client.HoldRequest{Amounts: dollar})
			if err = cmp.Or(err, d.Err()); err == nil {
				_, err = n.Client.Holds.Settle(ctx, d.ID, 0)
			}
			return err
		},
	} {
		b.Run(kind, func(b *testing.B) {
			times := make(map[string][]time.Duration)
			for b.Loop() {
				for _, agent := range []string{"sync", "reserve"} {
					began := time.Now()
					must(b, call(b.Context(), agent))
					times[agent] = append(times[agent], time.Since(began))
				}
			}
			median := func(agent string) float64 {
				slices.Sort(times[agent])
				return times[agent][len(times[agent])/2].Seconds() * 1000
			}
			b.ReportMetric(median("sync"), "ms-sync")
			b.ReportMetric(median("reserve"), "ms-reserve")
			b.ReportMetric(median("sync")/median("reserve"), "ratio")
		})
	}
}

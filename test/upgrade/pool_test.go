//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/witness"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/cluster"
)

// Two nodes transfer tokens, and the third one has the first release. The load moves from node to node.
func TestBothVersionsShareAPool(t *testing.T) {
	const rate, burst = 60, 29 // rate × (√3 × 200 ms + 70 ms) + 3, rounded up
	before, now := binaries(t, firstRelease)
	f := cluster.New(now, t.TempDir())
	t.Cleanup(func() { end(t, f) })
	for _, name := range []string{"a", "b", "c"} {
		_, err := f.Add(name)
		must(t, err)
	}
	nodes := f.Nodes()
	nodes[2].SetBinary(before)
	must(t, f.StartAll(within(t)))
	_, err := nodes[0].Client.Pools.Put(t.Context(), client.Pool{Name: "gpu", CapacityPerSecond: ratelimit.Whole(rate), MaxQueueDelayMS: new(int64(200))})
	must(t, err)
	_, err = nodes[0].Client.Policies.Put(t.Context(), client.Policy{
		Name: "bots", Match: "*", Capacity: 1000, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(1), Pool: "gpu",
	})
	must(t, err)
	for _, n := range nodes {
		must(t, cluster.Until(within(t), func(ctx context.Context) error {
			if _, err := n.Client.Policies.Get(ctx, "bots"); err != nil {
				return err
			}
			load, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			f.Offer(load, cluster.Load{Nodes: []*cluster.Node{n}, PerSecond: 3 * rate, Agents: []string{n.Name}, Seed: 1})
			if sum := witness.Sum(f.Book.Answers(witness.Of(n.Name))); sum.Admitted < burst || sum.Denied == 0 {
				return fmt.Errorf("%s has admitted %d requests and denied %d", n.Name, sum.Admitted, sum.Denied)
			}
			return nil
		}))
	}
	if over := (witness.Limit{Capacity: burst, PerSecond: rate}).Overshoot(f.Book.Answers()); over > 0 {
		t.Errorf("the nodes admitted %.1f tokens too many", over)
	}
}

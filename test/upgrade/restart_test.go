//go:build upgrade

package upgrade

import (
	"crypto/rand"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/cluster"
)

// Each release counts before and after 10 MB of values. With that amount, the releases roll back after a stop. With
// the agents besides, they call their own directory corrupt.
func TestWhatEachReleaseLeavesOpensWhole(t *testing.T) {
	forReleasesSince(t, 1, func(t *testing.T, release release) {
		t.Run("stop", func(t *testing.T) { leftDataOpens(t, release, 0, (*cluster.Node).Stop) })
		t.Run("stop with many agents", func(t *testing.T) { leftDataOpens(t, release, 92, (*cluster.Node).Stop) })
		t.Run("kill", func(t *testing.T) { leftDataOpens(t, release, 5, (*cluster.Node).Kill) })
		t.Run("backup", func(t *testing.T) {
			leftDataOpens(t, release, 5, func(n *cluster.Node) error {
				backup := filepath.Join(t.TempDir(), "backup")
				must(t, failure(n.Client.Backup(t.Context(), backup)))
				_, now := binaries(t, release)
				n.SetDataDir(filepath.Join(t.TempDir(), "restored"))
				runIn(t, t.TempDir(), nil, now, "restore", backup, "--data-dir", n.DataDir())
				return n.Kill()
			})
		})
	})
}

func leftDataOpens(t *testing.T, release release, batches int, leave func(*cluster.Node) error) {
	before, now := binaries(t, release)
	f, ctx := cluster.New(now, t.TempDir()), within(t)
	t.Cleanup(func() { end(t, f) })
	n, err := f.Add("a")
	must(t, err)
	n.SetBinary(before)
	must(t, n.Start(ctx))
	c := n.Client
	policy := `{"name":"month","match":"*","capacity":1000,"window":{"unit":"month"},"durability":"sync"}`
	must(t, failure(c.Policies.Put(ctx, fromJSON[client.Policy](t, policy))))
	must(t, failure(c.Agents.Consume(ctx, "bot", 100)))
	must(t, failure(c.KV.Increment(ctx, "count", 1)))
	want := map[string]int64{"bot": 900}
	for batch := range batches {
		checks := make([]wire.BatchCheck, 1000)
		for i := range checks {
			checks[i].Agent = fmt.Sprint("agent-", batch, "-", i)
		}
		must(t, failure(c.Agents.ConsumeBatch(ctx, client.BatchRequest{Checks: checks})))
		want[checks[batch].Agent] = 1
	}
	value := make([]byte, 100_000)
	for i := range 100 {
		_, _ = rand.Read(value)
		must(t, failure(c.KV.Put(ctx, fmt.Sprint("value-", i), value, client.PutOptions{})))
	}
	must(t, failure(c.Agents.Consume(ctx, "bot", 800)))
	must(t, failure(c.KV.Increment(ctx, "count", 41)))

	must(t, leave(n))
	n.SetBinary(now)
	must(t, n.Start(ctx))
	must(t, hasKeys(ctx, n, map[string]string{"count": "42", "value-99": string(value)}))
	for agent, tokens := range want {
		if got, err := n.Consumed(ctx, agent); err != nil || got != tokens {
			t.Errorf("%s has consumed %d, want %d: %v", agent, got, tokens, err)
		}
	}
}

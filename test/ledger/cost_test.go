//go:build system && accidents

package ledger

import (
	"crypto/rand"
	"encoding/hex"
	"flag"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/test/cluster"
)

// Each cost is processor time, compared with a baseline of the same run.
func TestCostFollowsActivity(t *testing.T) {
	const names = 600_000
	s := newSite(t, clawd(t), 1, []string{"a", "b"})
	a, late := s.Nodes()[0], s.Nodes()[1]
	s.work()
	s.stop(late)
	s.route(a, false)
	metric := func(n *cluster.Node, series string) float64 {
		value, err := n.Metric(t.Context(), series)
		must(t, err)
		return value
	}
	used := func(n *cluster.Node) float64 { return metric(n, "process_cpu_seconds_total") }
	listing := func() float64 {
		least := math.Inf(1) // background work only adds
		for range 5 {
			before := used(a)
			for range 500 {
				_, err := a.Client.Budgets.List(t.Context(), client.BudgetOptions{Nearest: true})
				must(t, err)
			}
			least = min(least, used(a)-before)
		}
		return least
	}
	atMost := func(what string, got, factor, baseline float64) {
		t.Logf("%s: %.2f s, against %.2f s", what, got, baseline)
		if got > factor*baseline {
			t.Errorf("%s costs more than %v times its baseline", what, factor)
		}
	}

	// A restart ends the background work of the writes, and leaves the budgets only in tables on the disk.
	restart := func() {
		must(t, a.Stop())
		must(t, a.Start(within(t)))
	}

	restart()
	withoutNames := listing()
	checks := make([]wire.BatchCheck, wire.MaxBatchChecks)
	for range names / len(checks) {
		for i := range checks {
			checks[i].Agent = fmt.Sprintf("ip-%016x", s.random.Uint64())
		}
		_, err := a.Client.Agents.ConsumeBatch(t.Context(), client.BatchRequest{Checks: checks})
		must(t, err)
		s.client = a.Client
		s.count(t.Context()) // waits for the disk
	}

	starting := func(n *cluster.Node) float64 {
		before := used(a)
		must(t, n.Start(within(t)))
		cost := used(n) + used(a) - before
		must(t, s.differences(t.Context(), n))
		must(t, n.Stop())
		return cost
	}
	restart()
	added, err := s.Add("c")
	must(t, err)
	ofNewNode := starting(added)
	t.Logf("merging all agents costs %.1f times a complete copy", starting(late)/ofNewNode)
	atMost("500 lists of budgets", listing(), 2, withoutNames)

	must(t, late.Launch("--audit-interval=5s"))
	must(t, late.WaitReady(within(t)))
	before := used(a) + used(late)
	for ctx := within(t); metric(late, "clawd_audit_rounds_total") == 0; task.Sleep(ctx, time.Second) {
		must(t, ctx.Err())
	}
	atMost("both sides of a comparison, per million agents", (used(a)+used(late)-before)*1e6/names, 0.02, time.Hour.Seconds())
}

var storedKeys = flag.Int("keys", 1_000_000, "of the store with which a node catches up")

// The node has missed new values for a random tenth of the keys, so nearly every block has one.
func TestCostFollowsTheMissedKeys(t *testing.T) {
	s := newSite(t, clawd(t), 1, []string{"a"})
	a := s.Nodes()[0]
	s.route(a, false)
	put := func(keys []int) {
		for part := range slices.Chunk(keys, 500) {
			var batch []client.KVOperation
			for _, key := range part {
				value := make([]byte, 128)
				_, _ = rand.Read(value)
				batch = append(batch, client.KVOperation{Op: "put", Key: fmt.Sprintf("key:%012d", key), Text: new(hex.EncodeToString(value))})
			}
			_, err := a.Client.KV.Batch(t.Context(), batch)
			must(t, err)
		}
	}
	// Compactions belong to the work that has caused them.
	usedAtRest := func(n *cluster.Node) (used float64) {
		for before := -1.0; used-before > 0.05; {
			task.Sleep(t.Context(), time.Second)
			now, err := n.Metric(t.Context(), "process_cpu_seconds_total")
			must(t, err)
			before, used = used, now
		}
		return used
	}
	late, err := s.Add("b")
	must(t, err)
	starting := func() float64 {
		before := usedAtRest(a)
		must(t, late.Start(within(t)))
		own, donor := usedAtRest(late), usedAtRest(a)-before
		t.Logf("the node has used %.2f s, and its peer %.2f s", own, donor)
		must(t, late.Stop())
		return own + donor
	}
	put(s.random.Perm(*storedKeys))
	copying := starting()
	put(s.random.Perm(*storedKeys)[:*storedKeys/10])
	ratio := starting() / copying
	t.Logf("catching up costs %.2f times a complete copy; the aim is 0.5", ratio)
	if ratio > 1.25 { // without reading ahead, it is 2
		t.Error("the bound is 1.25")
	}
}

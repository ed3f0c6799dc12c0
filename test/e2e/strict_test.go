//go:build system

package e2e

import (
	"context"
	"fmt"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/cluster"
)

// strictBudget is what all nodes together may admit in a month.
const strictBudget = 300

func putStrict(t *testing.T, nodes []*cluster.Node) {
	t.Helper()
	putPolicy(t, client.Policy{
		Name: "strict", Match: "bot-*", Capacity: strictBudget, Durability: ratelimit.Sync,
		Terms: ratelimit.Terms{Mode: ratelimit.ModeStrict, Window: &ratelimit.Window{Unit: ratelimit.Monthly}},
	}, nodes...)
}

// spend asks nodes at the same time for single tokens, and returns how many they admit.
func spend(ctx context.Context, requests int, nodes ...*cluster.Node) (admitted int, err error) {
	type result struct {
		admitted int
		err      error
	}
	results := make(chan result)
	for _, n := range nodes {
		go func() {
			var r result
			for i := 0; i < requests && r.err == nil; i++ {
				var d client.Decision
				if d, r.err = n.Client.Agents.Consume(ctx, "bot-1", 1); r.err == nil && d.Allowed {
					r.admitted++
				}
			}
			results <- r
		}()
	}
	for range nodes {
		r := <-results
		admitted += r.admitted
		if r.err != nil {
			err = r.err
		}
	}
	return admitted, err
}

// The node that has most of the rights is killed and started again.
func TestAStrictBudgetSurvivesKill(t *testing.T) {
	t.Parallel()
	_, nodes := started(t, "a", "b", "c")
	putStrict(t, nodes)
	ctx := t.Context()                                    // Hundreds of requests wait for the disk one after the other. The client limits the time of each.
	admitted, err := spend(ctx, strictBudget/2, nodes[0]) // it has asked the others for their parts
	must(t, err)
	must(t, nodes[0].Kill())
	more, err := spend(ctx, strictBudget, nodes[1:]...)
	must(t, err)
	if sum := admitted + more; sum > strictBudget {
		t.Errorf("%d tokens of a budget of %d were admitted while a node was dead", sum, strictBudget)
	}
	must(t, nodes[0].Start(within(t, patience)))
	must(t, cluster.Until(within(t, patience), func(context.Context) error {
		rest, err := spend(ctx, strictBudget, nodes...)
		if more += rest; err == nil && admitted+more < strictBudget {
			err = fmt.Errorf("%d of %d tokens were admitted", admitted+more, strictBudget)
		}
		return err
	}))
	if sum := admitted + more; sum != strictBudget {
		t.Errorf("%d tokens of a budget of %d were admitted", sum, strictBudget)
	}
}

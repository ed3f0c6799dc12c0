//go:build system

package e2e

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/openclaw/clawd/test/cluster"
)

// expectSpendable waits until a node admits an amount of an unused budget at once.
func expectSpendable(t *testing.T, n *cluster.Node, tokens int64) {
	t.Helper()
	must(t, cluster.Until(within(t, patience/4), func(ctx context.Context) error {
		d, err := n.Client.Agents.Consume(ctx, "bot-unused", tokens)
		if err == nil && !d.Allowed {
			err = fmt.Errorf("%s cannot spend %d of %d tokens: %+v", n.Name, tokens, strictBudget, d)
		}
		return err
	}))
}

func TestNoProcedureLeavesAStrictBudgetOnOneNode(t *testing.T) {
	t.Parallel()
	start := func(t *testing.T, nodes ...*cluster.Node) {
		for _, n := range nodes {
			must(t, n.Launch())
		}
		for _, n := range nodes {
			must(t, n.WaitReady(within(t, patience)))
		}
	}
	// Each procedure ends without the node c.
	for name, procedure := range map[string]func(t *testing.T, a, b, c *cluster.Node){
		"cold start": func(t *testing.T, a, b, c *cluster.Node) {
			var stops sync.WaitGroup
			for _, n := range []*cluster.Node{a, b, c} {
				stops.Go(func() {
					if err := n.Stop(); err != nil {
						t.Error(err)
					}
				})
			}
			stops.Wait()
			start(t, a, b)
		},
		"stops in turn": func(t *testing.T, a, b, c *cluster.Node) {
			for _, n := range []*cluster.Node{a, b, c} {
				must(t, n.Stop())
			}
			start(t, a, b)
		},
		"restart beside a paused node": func(t *testing.T, a, _, c *cluster.Node) {
			must(t, c.Pause())
			must(t, a.Stop())
			start(t, a)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, nodes := started(t, "a", "b", "c")
			putStrict(t, nodes)
			procedure(t, nodes[0], nodes[1], nodes[2])
			expectSpendable(t, nodes[0], strictBudget/2)
		})
	}
	t.Run("growth and replacement", func(t *testing.T) {
		t.Parallel()
		f, first := started(t, "a")
		putStrict(t, first)
		b, c := add(t, f, "b"), add(t, f, "c")
		start(t, b)
		start(t, c)
		must(t, b.Stop())
		start(t, add(t, f, "d"))
		must(t, first[0].Kill())
		expectSpendable(t, c, strictBudget/2)
	})
}

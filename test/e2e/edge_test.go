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

const visitedAgents = 200

// serveAll takes one token of each agent at a node.
func serveAll(t *testing.T, n *cluster.Node) {
	t.Helper()
	var batch client.BatchRequest
	for i := range visitedAgents {
		batch.Checks = append(batch.Checks, client.BatchCheck{Agent: fmt.Sprint("agent-", i)})
	}
	_, err := n.Client.Agents.ConsumeBatch(t.Context(), batch)
	must(t, err)
}

func awaitTotal(t *testing.T, want int64, nodes ...*cluster.Node) {
	t.Helper()
	must(t, cluster.Until(within(t, patience), func(ctx context.Context) error {
		got, err := cluster.Totals(ctx, fmt.Sprint("agent-", visitedAgents-1), nodes...)
		if err == nil && got != want {
			err = fmt.Errorf("the total is %d, want %d", got, want)
		}
		return err
	}))
}

func TestEdgeNodesThatHaveGoneCostNothing(t *testing.T) {
	f, nodes := started(t, "a")
	full, edge := nodes[0], add(t, f, "edge", "--role", "edge", "--drain-timeout", "4s")
	putPolicy(t, unlimited("all", "*", ratelimit.Async), full)
	written := func() (bytes float64) {
		for _, sign := range []float64{-1, 1} {
			if sign > 0 {
				serveAll(t, full)
			}
			_, err := full.Client.KV.Put(t.Context(), "flush", []byte("1"), client.PutOptions{}) // waits for the disk
			must(t, err)
			n, err := full.Metric(t.Context(), "clawd_flush_bytes_total")
			must(t, err)
			bytes += sign * n
		}
		return bytes
	}
	serveAll(t, full)
	before, visitors := written(), shortly(20, 6)
	for i := range visitors {
		must(t, edge.Start(within(t, patience)))
		serveAll(t, edge)
		if i%2 == 0 {
			must(t, edge.Stop())
			continue
		}
		awaitTotal(t, int64(i+3), full)
		must(t, edge.Kill())
	}
	awaitTotal(t, int64(visitors+2), full)
	if after := written(); after > 1.5*before {
		t.Errorf("the same calls write %.0f bytes before, and %.0f after %d edge nodes", before, after, visitors)
	}
}

func TestAnEdgeNodeOutlivesItsHome(t *testing.T) {
	f, nodes := started(t, "a", "b", "c")
	putPolicy(t, unlimited("all", "*", ratelimit.Async), nodes...)
	edge := add(t, f, "edge", "--role", "edge", "--edge-grace", "1h")
	must(t, edge.Start(within(t, patience)))
	serveAll(t, edge)
	awaitTotal(t, 1, nodes...)
	view, err := edge.Client.Cluster.Get(t.Context())
	must(t, err)
	var others []*cluster.Node
	for _, n := range nodes {
		if n.Name == view.Members[0].Name {
			must(t, n.Kill())
		} else {
			others = append(others, n)
		}
	}
	serveAll(t, edge)
	awaitTotal(t, 2, others...)
	must(t, cluster.Until(within(t, patience), func(ctx context.Context) error {
		_, err := edge.Client.KV.Put(ctx, "forwarded", []byte("1"), client.PutOptions{})
		return err
	}))
}

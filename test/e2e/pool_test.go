//go:build system && root

package e2e

import (
	"context"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/witness"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/netns"
)

const (
	poolRate  = 60 // tokens a second, of all nodes together
	poolDelay = 200 * time.Millisecond
)

// poolBound is the bound of docs/internals/pools.md: in any interval, the nodes admit at most the capacity times its
// length plus a burst of this many tokens.
func poolBound(nodes int) int64 {
	wait := math.Sqrt(float64(nodes))*poolDelay.Seconds() + 0.07
	return int64(math.Ceil(poolRate*wait)) + int64(nodes)
}

// Three nodes stay within the capacity of a pool while one of them is partitioned with most or little of it, although
// the demand on each side exceeds the capacity.
func TestAPoolIsNotExceededWhileANodeIsCutOff(t *testing.T) {
	for _, c := range []struct {
		name string
		busy int // the node that has most of the pool when the third is cut off
	}{{"with most of the pool", 2}, {"with little of it", 0}} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			link, err := netns.NewSwitch()
			must(t, err)
			t.Cleanup(func() { // after the nodes have shut down
				if err := link.Close(); err != nil {
					t.Error(err)
				}
			})
			f := newCluster(t)
			for _, name := range []string{"a", "b", "c"} {
				host, err := link.Host(name)
				must(t, err)
				_, err = f.AddOn(host)
				must(t, err)
			}
			must(t, f.StartAll(within(t, patience)))
			nodes := f.Nodes()
			putPool(t, nodes)

			agents := []string{"bot-1", "bot-2", "bot-3", "bot-4", "bot-5", "bot-6"}
			offer := func(at []*cluster.Node, until func(ctx context.Context) error) {
				ctx, cancel := context.WithCancel(within(t, patience))
				defer cancel()
				done := make(chan struct{})
				go func() {
					defer close(done)
					f.Offer(ctx, cluster.Load{Nodes: at, PerSecond: 2 * poolRate * float64(len(at)), Agents: agents, Seed: 1})
				}()
				err := until(ctx)
				cancel()
				<-done
				must(t, err)
			}
			busy := nodes[c.busy : c.busy+1]
			offer(busy, func(ctx context.Context) error { return cluster.Until(ctx, holdsMost(busy[0])) })

			must(t, link.Partition([]string{"a", "b"}, []string{"c"}))
			cut := f.Since()
			offer(nodes, lasting(time.Duration(shortly(30, 6))*time.Second))
			must(t, link.Heal())
			healed := f.Since()
			offer(nodes, lasting(3*time.Second))

			answers := f.Book.Answers()
			limit := witness.Limit{Capacity: poolBound(len(nodes)), PerSecond: poolRate}
			if over := limit.Overshoot(answers); over > 0 {
				t.Errorf("the nodes admitted %.1f tokens more than %d tokens/s and a burst of %d allow", over, poolRate, limit.Capacity)
			}
			for _, n := range nodes {
				sum := witness.Sum(f.Book.Answers(witness.SentIn(cut, healed), func(a witness.Answer) bool { return a.Node == n.Name }))
				t.Logf("%s while c was cut off: %d admitted, %d denied", n.Name, sum.Admitted, sum.Denied)
				if n == busy[0] && sum.Admitted == 0 {
					t.Errorf("%s, which has most of the pool, admitted nothing", n.Name)
				}
			}
			if sum := witness.Sum(answers); sum.Denied == 0 {
				t.Error("nothing was denied: the pool was never short, so nothing was proven")
			}
		})
	}
}

// putPool makes the pool, and the policy of the agents that draw on it, known to
// all nodes.
func putPool(t *testing.T, nodes []*cluster.Node) {
	t.Helper()
	delay := poolDelay.Milliseconds()
	_, err := nodes[0].Client.Pools.Put(within(t, patience), client.Pool{Name: "gpu", CapacityPerSecond: ratelimit.Whole(poolRate), MaxQueueDelayMS: &delay})
	must(t, err)
	p := tight("bots", "bot-*", 1000, 1)
	p.Pool = "gpu"
	putPolicy(t, p, nodes...)
	must(t, cluster.Until(within(t, patience), func(ctx context.Context) error {
		for _, n := range nodes {
			p, err := n.Client.Pools.Get(ctx, "gpu", 0)
			if err != nil {
				return err
			}
			if !p.Status.Settled || p.Status.Share == 0 {
				return fmt.Errorf("%s holds %v of the pool", n.Name, p.Status.Share)
			}
		}
		return nil
	}))
}

// holdsMost is true when a node has more of the pool than the two others together.
func holdsMost(n *cluster.Node) func(context.Context) error {
	return func(ctx context.Context) error {
		p, err := n.Client.Pools.Get(ctx, "gpu", 0)
		if err == nil && p.Status.Share <= 0.5 {
			err = fmt.Errorf("%s holds %.2f of the pool", n.Name, p.Status.Share)
		}
		return err
	}
}

// lasting becomes true after a while.
func lasting(d time.Duration) func(context.Context) error {
	return func(ctx context.Context) error {
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

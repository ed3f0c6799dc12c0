package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/clawd/bench/chart"
	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/test/process"
)

// The loads of growth, in decisions per second of the cluster, and the interval at which each node gets a batch.
const (
	lowLoad, highLoad = 5000, 20_000
	batchInterval     = 50 * time.Millisecond
)

// growth measures how the cost of a decision depends on the size of the cluster, if a load balancer spreads each agent over all nodes.
func growth(ctx context.Context, b *bench) (section, error) {
	s := section{Setup: fmt.Sprintf("Each of %d agents has called every node. "+
		"Then each node gets a batch for random agents "+
		"every %s, for %s at each load. CPU time is that of all nodes, with storage.", b.agents, batchInterval, 2*b.duration)}
	s.head("nodes", fmt.Sprintf("CPU µs a decision at %d/s", lowLoad), fmt.Sprintf("at %d/s", highLoad), "CPU µs a row and node",
		"bytes a message")
	low, high := chart.Series{Label: fmt.Sprintf("%d decisions/s", lowLoad)}, chart.Series{Label: fmt.Sprintf("%d decisions/s", highLoad)}
	var alone, three, c clusterCost
	var bytes float64
	for _, size := range []int{1, 3, 6, 12} {
		var err error
		if c, err = b.clusterCost(ctx, size, 0); err != nil {
			return s, fmt.Errorf("%d nodes: %w", size, err)
		}
		n := float64(size)
		cells := []string{strconv.Itoa(size), fmt.Sprintf("%.1f", c.low.cpu/c.low.decisions), fmt.Sprintf("%.1f", c.high.cpu/c.high.decisions)}
		if size == 1 {
			alone, cells = c, append(cells, "–", "–")
		} else {
			row := (c.high.cpu - c.low.cpu) / ((c.high.rows - c.low.rows) * n / (n - 1))
			bytes = (c.sparse.bytes - n*alone.sparse.bytes) / c.sparse.pages
			if min(row, bytes) <= 0 {
				return s, fmt.Errorf("%d nodes: a cost is not positive: other programs have used the processors or loopback", size)
			}
			cells = append(cells, fmt.Sprintf("%.1f", row), fmt.Sprintf("%.0f", bytes))
			// This is a small difference of two large times from different minutes, so it is not published.
			b.say("a message takes %.0f µs of CPU time, if the speed of the machine has not changed",
				(c.sparse.cpu-n*alone.sparse.cpu)/c.sparse.pages)
		}
		s.row(cells...)
		if size == 3 {
			three = c
		}
		b.say("%s", strings.Join(cells, ", "))
		low.X, low.Y = append(low.X, n), append(low.Y, c.low.cpu/c.low.decisions)
		high.X, high.Y = append(high.X, n), append(high.Y, c.high.cpu/c.high.decisions)
	}
	edges, err := b.clusterCost(ctx, 3, 9)
	if err != nil {
		return s, fmt.Errorf("edge nodes: %w", err)
	}
	s.row("3, and 9 edge nodes", fmt.Sprintf("%.1f", edges.low.cpu/edges.low.decisions),
		fmt.Sprintf("%.1f", edges.high.cpu/edges.high.decisions),
		"–", "–")
	s.draw("growth.svg", "CPU time of a decision by the size of the cluster", chart.Lines{
		Title: "CPU time of all nodes for a decision", Subtitle: "each agent calls all nodes", X: "full nodes", Y: "µs",
		Series: []chart.Series{low, high},
	}.SVG())
	s.note("For the cost of a row, we divide the additional CPU time at the higher load by the additional rows that the nodes write or merge.")
	s.note("For the size of a message, we put one row into each flush. " +
		"We subtract the traffic of the same number of unconnected nodes, and divide the rest by the number of messages. " +
		"The result includes the one row, and a share of the gossip and the pulls. Bytes are those of loopback, with the headers of TCP and IP.")
	s.note("In the setup with edge nodes, all calls go to the edge nodes. The CPU time is the sum over all twelve nodes.")
	s.Goals = []goal.Goal{
		goal.AtMost("3 full and 9 edge nodes ÷ 3 full nodes: CPU a decision",
			edges.high.cpu/edges.high.decisions/(three.high.cpu/three.high.decisions),
			2, "%.2f"),
		goal.AtMost("12 nodes: bytes a message", bytes, 200, "%.0f").AsAim(),
	}
	return s, nil
}

// clusterCost has what a cluster used under each load. The sparse load has one row in each flush.
type clusterCost struct{ sparse, low, high clusterUse }

// clusterUse is what all nodes used under one load. cpu is in µs; rows and pages are the merged ones.
type clusterUse struct{ decisions, cpu, rows, pages, bytes float64 }

func (b *bench) clusterCost(ctx context.Context, full, edges int) (c clusterCost, err error) {
	nodes, err := b.startNodes(ctx, full)
	if err != nil {
		return c, err
	}
	defer func() { err = errors.Join(err, b.stopAll()) }()
	if err := converge(ctx, nodes); err != nil {
		return c, err
	}
	targets := nodes
	if edges > 0 {
		if targets, err = b.startEdges(ctx, nodes[0], edges); err != nil {
			return c, err
		}
	}
	size := len(targets)
	if c.sparse, err = b.useOf(ctx, nodes, targets, 1, func(node int) int { return node }); err != nil {
		return c, err
	}
	for _, n := range targets {
		if err := n.meet(ctx, fullAgents, b.agents); err != nil {
			return c, err
		}
	}
	anyAgent := func(int) int { return rand.IntN(b.agents) }
	batch := func(load int) int { return int(float64(load) * batchInterval.Seconds() / float64(size)) }
	if c.low, err = b.useOf(ctx, nodes, targets, batch(lowLoad), anyAgent); err != nil {
		return c, err
	}
	if c.high, err = b.useOf(ctx, nodes, targets, batch(highLoad), anyAgent); err != nil {
		return c, err
	}
	want := uint64(c.sparse.decisions+c.low.decisions+c.high.decisions) + uint64(size*b.agents)
	if err := pause(ctx, 3*time.Second); err != nil {
		return c, err
	}
	got, err := nodes[full-1].consumed(ctx)
	if err == nil && got.total != want {
		err = fmt.Errorf("the agents have consumed %d tokens, but %d calls were allowed", got.total, want)
	}
	return c, err
}

// startEdges starts edge nodes.
func (b *bench) startEdges(ctx context.Context, join *node, count int) (edges []*node, err error) {
	for i := range count {
		n, err := b.newNode(fmt.Sprintf("e%d", i+1), join.gossip, b.dir("data"))
		if err != nil {
			return nil, err
		}
		n.argv = append(n.argv, "--role", "edge")
		if err := n.start(ctx); err != nil {
			return nil, err
		}
		edges = append(edges, n)
	}
	return edges, nil
}

// useOf sends each target batches of a size, and returns what they and the full nodes have used when the rows are on the disks.
func (b *bench) useOf(ctx context.Context, nodes, targets []*node, size int, agent func(node int) int) (u clusterUse, err error) {
	var procs []*process.Process
	for _, n := range slices.Concat(nodes, targets) {
		if !slices.Contains(procs, n.proc) {
			procs = append(procs, n.proc)
		}
	}
	const fullFlush = 2100 * time.Millisecond
	count := func(sign float64) error {
		for _, n := range nodes {
			rows, err := n.metric(ctx, "clawd_merge_rows_total")
			pages, pagesErr := n.metric(ctx, "clawd_merge_pages_total")
			if err = errors.Join(err, pagesErr); err != nil {
				return err
			}
			u.rows, u.pages = u.rows+sign*rows, u.pages+sign*pages
		}
		return nil
	}
	meter := func(sign float64) error {
		cpu, err := cpuOf(procs)
		bytes, bytesErr := loopbackBytes()
		u.cpu, u.bytes = u.cpu+sign*float64(cpu.Microseconds()), u.bytes+sign*bytes
		return errors.Join(err, bytesErr)
	}
	batches := int(2 * b.duration / batchInterval)
	u.decisions = float64(len(targets) * batches * size)
	err = errors.Join(pause(ctx, fullFlush), settle(ctx, procs), count(-1), meter(-1), sendBatches(ctx, targets, batches, size, agent))
	return u, errors.Join(err, pause(ctx, fullFlush), meter(1), count(1))
}

// sendBatches sends each node a number of batches, one in each batchInterval.
func sendBatches(ctx context.Context, nodes []*node, batches, size int, agent func(node int) int) error {
	errs := make([]error, len(nodes))
	var group sync.WaitGroup
	for i, n := range nodes {
		group.Go(func() {
			tick := time.NewTicker(batchInterval)
			defer tick.Stop()
			for sent := 0; sent < batches && errs[i] == nil; sent++ {
				<-tick.C
				errs[i] = n.consumeBatch(ctx, fullAgents, size, func(int) int { return agent(i) })
			}
		})
	}
	group.Wait()
	return errors.Join(errs...)
}

// loopbackBytes returns the bytes that have passed the loopback device of this network namespace.
func loopbackBytes() (float64, error) {
	text, err := os.ReadFile("/proc/self/net/dev")
	if err != nil {
		return 0, err
	}
	var bytes float64
	_, figures, _ := strings.Cut(string(text), " lo:")
	_, err = fmt.Sscan(figures, &bytes)
	return bytes, err
}

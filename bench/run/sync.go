package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/bench/load"
	"github.com/openclaw/clawd/test/process"
)

// updated is the number of agents that change each second. Each changes once per second, so that nothing is coalesced
// and every call is a row.
const updated = 10_000

// syncCost measures the traffic of replication, and the propagation delay. The part growth measures its CPU time.
func syncCost(ctx context.Context, b *bench) (section, error) {
	s := section{Setup: fmt.Sprintf("One node gets %d calls a second, one for each agent, and pushes every flush to all others. "+
		"In a cluster of N nodes, we expect a node that changes u rows a second to send (N−1)·(u·b + H/T) bytes a second. "+
		"That formula assumes one message, called a page, every T = 100 ms. "+
		"A page has a header of H = 300 + 12·N bytes, and b = 40 bytes for each row.", updated)}
	s.head("nodes", "rows/s to each peer", "bytes a row and peer", "by the formula", "visible on a peer p50", "p99", "longest")
	var perRow, visible float64
	for _, n := range []int{3, 5} {
		m, err := b.syncOf(ctx, n)
		if err != nil {
			return s, fmt.Errorf("%d nodes: %w", n, err)
		}
		if err := b.stopAll(); err != nil {
			return s, err
		}
		slices.Sort(m.delays)
		at := func(q float64) time.Duration { return m.delays[min(len(m.delays)-1, int(q*float64(len(m.delays))))] }
		s.row(fmt.Sprint(n), fmt.Sprintf("%.0f", m.rowsPerSecond), fmt.Sprintf("%.1f", m.bytesPerRow), fmt.Sprintf("%.1f", formula(n, m.rowsPerSecond)),
			latency(at(0.5)), latency(at(0.99)), latency(at(1)))
		b.say("%d nodes: %.1f bytes a row, visible p99 %s", n, m.bytesPerRow, latency(at(0.99)))
		perRow = max(perRow, m.bytesPerRow)
		visible = max(visible, at(0.99).Seconds()/interval.Seconds())
	}
	if err := s.simulate(b); err != nil {
		return s, err
	}
	s.note("Bytes are those of pages, without the headers of TCP and IP.")
	s.note("A call is visible on a peer when `GET /v1/agents/{agent}` there shows it; the time includes the call itself and asking every 5 ms.")
	s.Goals = []goal.Goal{
		goal.AtMost("bytes on the wire an updated agent and peer", perRow, 45, "%.1f"),
		goal.AtMost("flush intervals until 99 % of the calls are visible on the peers", visible, 3, "%.1f"),
	}
	return s, nil
}

// formula is what full mesh costs in bytes a row and peer.
func formula(nodes int, rowsPerSecond float64) float64 {
	return 40 + (300+12*float64(nodes))/interval.Seconds()/rowsPerSecond
}

// simulate adds the cost of replicas that exchange messages in this process, and have no storage.
func (s *section) simulate(b *bench) error {
	for _, sim := range []struct{ nodes, agents, ticks int }{{3, 1000, 20}, {50, 20, 5}} {
		m, err := meshOf(sim.nodes, sim.agents, sim.ticks)
		if err != nil {
			return fmt.Errorf("%d simulated nodes: %w", sim.nodes, err)
		}
		each := float64(sim.agents) / interval.Seconds()
		s.row(fmt.Sprintf("%d, simulated: each node changes %.0f rows/s", sim.nodes, each), fmt.Sprintf("%.0f", each), fmt.Sprintf("%.1f", m.bytes/m.rows),
			fmt.Sprintf("%.1f", formula(sim.nodes, each)), "–", "–", "–")
		b.say("%d simulated nodes: %.1f bytes a row", sim.nodes, m.bytes/m.rows)
	}
	s.note("Simulated nodes are replicas in one process with their stores in memory, in virtual time; their messages are real ([bench/run/mesh.go](run/mesh.go)).")
	return nil
}

// syncMeasure is what a cluster of one size costs.
type syncMeasure struct {
	rowsPerSecond, bytesPerRow float64
	delays                     []time.Duration
}

func (b *bench) syncOf(ctx context.Context, n int) (m syncMeasure, err error) {
	nodes, err := b.startNodes(ctx, n)
	if err != nil {
		return m, err
	}
	if err := converge(ctx, nodes); err != nil {
		return m, err
	}
	const warm, costly, probed = 2 * time.Second, 6 * time.Second, 8 * time.Second
	if err := b.update(ctx, nodes[0], warm); err != nil {
		return m, err
	}
	before, err := trafficSoFar(ctx, nodes)
	if err != nil {
		return m, err
	}
	if err := b.update(ctx, nodes[0], costly); err != nil {
		return m, err
	}
	after, err := trafficSoFar(ctx, nodes)
	if err != nil {
		return m, err
	}
	rows := after.rows - before.rows
	m.rowsPerSecond = rows / float64(n-1) / costly.Seconds()
	m.bytesPerRow = (after.bytes - before.bytes) / rows

	probing, cancel := context.WithCancel(ctx)
	defer cancel()
	delays := make(chan []time.Duration, 1)
	go func() { delays <- probe(probing, nodes) }()
	err = b.update(ctx, nodes[0], probed)
	cancel()
	m.delays = <-delays
	if err == nil && len(m.delays) < 50 {
		err = fmt.Errorf("only %d calls became visible on the peers", len(m.delays))
	}
	return m, err
}

// update changes the given number of agents on n each second.
func (b *bench) update(ctx context.Context, n *node, d time.Duration) error {
	res, err := load.Run(ctx, load.Options{
		Addr: strings.TrimPrefix(n.url, "http://"), Rate: updated, Duration: d, Connections: b.connections, Request: load.Agents(fullAgents, updated),
	})
	if err == nil && res.Answered < res.Due*99/100 {
		err = fmt.Errorf("of %d calls only %d were answered", res.Due, res.Answered)
	}
	return err
}

// syncTraffic is what the first node has sent to the others, summed over them.
type syncTraffic struct{ bytes, rows float64 }

// trafficSoFar waits until the peers of the first node are idle, and returns the traffic since their start.
func trafficSoFar(ctx context.Context, nodes []*node) (t syncTraffic, err error) {
	var peers []*process.Process
	for _, p := range nodes[1:] {
		peers = append(peers, p.proc)
	}
	if err := settle(ctx, peers); err != nil {
		return t, err
	}
	if t.bytes, err = nodes[0].metric(ctx, "clawd_push_bytes_total"); err != nil {
		return t, err
	}
	for _, p := range nodes[1:] {
		rows, err := p.metric(ctx, "clawd_merge_rows_total")
		if err != nil {
			return t, err
		}
		t.rows += rows
	}
	return t, nil
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// probe makes calls at the first node until ctx ends, and returns the time until each other node counted each call.
func probe(ctx context.Context, nodes []*node) []time.Duration {
	const probers = 2
	var (
		mu     sync.Mutex
		delays []time.Duration
		group  sync.WaitGroup
	)
	for i := range probers {
		agent := fmt.Sprintf("probe-%d", i)
		group.Go(func() {
			for call := uint64(1); ctx.Err() == nil; call++ {
				began := time.Now()
				if _, err := nodes[0].Agents.Consume(ctx, agent, 1); err != nil {
					return
				}
				var seen sync.WaitGroup
				for _, n := range nodes[1:] {
					seen.Go(func() {
						if n.await(ctx, agent, call) {
							mu.Lock()
							delays = append(delays, time.Since(began))
							mu.Unlock()
						}
					})
				}
				seen.Wait()
			}
		})
	}
	group.Wait()
	return delays
}

// await polls until agent has consumed an amount.
func (n *node) await(ctx context.Context, agent string, consumed uint64) bool {
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		if got, err := n.consumedBy(ctx, agent); err == nil && got >= consumed {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-tick.C:
		}
	}
}

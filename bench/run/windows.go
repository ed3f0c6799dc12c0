package main

import (
	"context"
	"fmt"

	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
)

const slidingAgents = "sliding"

// slidingWindows compares the CPU time that a server spends on a call under a sliding window with
// that under a token bucket, and with that of Redis for the moving window of the library limits.
func slidingWindows(ctx context.Context, b *bench) (s section, err error) {
	s.Setup = "The first row has two nodes under wrk, which are loaded together on one core. " +
		"In the second row, Python makes the calls one at a time, with our SDK and with `limits`."
	s.head("baseline", "CPU µs/call under a sliding window", "of the baseline", "ratio")
	for _, baseline := range []struct {
		label   string
		measure func(context.Context) (window, baseline []float64, err error)
		most    float64
	}{
		{"a token bucket", b.windowBesideTokenBucket, 1.25},
		{"the moving window of limits in Redis", b.windowBesideRedis, 1},
	} {
		ours, theirs, err := baseline.measure(ctx)
		if err != nil {
			return s, fmt.Errorf("beside %s: %w", baseline.label, err)
		}
		ratio := ratios(ours, theirs)
		s.row(baseline.label, fmt.Sprintf("%.1f", median(ours)), fmt.Sprintf("%.1f", median(theirs)), spread(ratio))
		s.Goals = append(s.Goals, goal.AtMost("CPU of a sliding window ÷ "+baseline.label, median(ratio), baseline.most, "%.2f"))
		if err := b.stopAll(); err != nil {
			return s, err
		}
	}
	return s, nil
}

// storeSlidingWindow gives some agents a window that admits all calls of the benchmark. It is short,
// so that entries also leave the log during the measurement.
func storeSlidingWindow(ctx context.Context, c *client.Client) error {
	window := client.Policy{Name: slidingAgents, Match: slidingAgents + "-*", Capacity: 1_000_000, IntervalSeconds: ratelimit.Whole(10)}
	window.Algorithm = ratelimit.SlidingWindow
	_, err := c.Policies.Put(ctx, window)
	return err
}

func (b *bench) windowBesideTokenBucket(ctx context.Context) (window, baseline []float64, err error) {
	var targets [2]*target
	for i, agents := range []string{slidingAgents, fullAgents} {
		nodes, err := b.startNodes(ctx, 1)
		if err != nil {
			return nil, nil, err
		}
		if err := storeSlidingWindow(ctx, nodes[0].Client); err != nil {
			return nil, nil, err
		}
		targets[i] = b.target(agents, agents, nodes[0])
		targets[i].load.prefix = agents
		targets[i].answered = nodes[0].admitted
	}
	cpu, err := b.sideBySide(ctx, targets, 4*b.options.rounds)
	return cpu[0], cpu[1], err
}

func (b *bench) windowBesideRedis(ctx context.Context) (window, baseline []float64, err error) {
	tools, err := installClients(ctx)
	if err != nil {
		return nil, nil, err
	}
	servers, err := b.startForCallers(ctx, false)
	if err != nil {
		return nil, nil, err
	}
	if err := storeSlidingWindow(ctx, servers.node.Client); err != nil {
		return nil, nil, err
	}
	ours := callerSide{
		callerServers: servers, argv: []string{tools.python, "bench/clients/caller.py"}, source: ".",
		load: callerLoad{"consume", slidingAgents, 1, 3000},
	}
	theirs := ours
	theirs.load.Call = "redis-moving"
	err = b.alternate(ctx, &ours, &theirs)
	return ours.server, theirs.server, err
}

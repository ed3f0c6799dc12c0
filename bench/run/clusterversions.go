package main

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
)

// tightAgents get one token a second, so the benchmark keeps them at their limits.
const tightAgents = "tight"

// clusterVersions is versions for three nodes, far from the limits and at them. Both clusters get
// their load at the same time.
func clusterVersions(ctx context.Context, b *bench) (section, error) {
	s := section{Setup: fmt.Sprintf("%s beside %s: three nodes of each, all under wrk at the same time.", b.clawd, b.before)}
	s.head("agents", "CPU µs/request before", "now", "now ÷ before")
	before, err := b.clusterOf(ctx, b.before)
	if err != nil {
		return s, err
	}
	now, err := b.clusterOf(ctx, b.clawd)
	if err != nil {
		return s, err
	}
	for _, agents := range [][2]string{{"far from their limits", fullAgents}, {"at their limits", tightAgents}} {
		load := b.spread()
		load.prefix = agents[1]
		var cpu [2][]float64
		for range 1 + 2*b.options.rounds {
			var errs [2]error
			var both sync.WaitGroup
			for i, t := range []*target{before, now} {
				both.Go(func() {
					var one sample
					errs[i] = one.meter(ctx, t, load)
					if denies := one.wrk.NotOK > 0; errs[i] == nil && len(cpu[i]) > 0 && denies != (load.prefix == tightAgents) {
						errs[i] = fmt.Errorf("the agents are not %s: %+v", agents[0], one.wrk)
					}
					cpu[i] = append(cpu[i], one.cpuPerRequest())
				})
			}
			both.Wait()
			if err := errors.Join(errs[:]...); err != nil {
				return s, err
			}
		}
		old, ours := cpu[0][1:], cpu[1][1:] // the first round fills the caches
		s.row(agents[0], fmt.Sprintf("%.2f", median(old)), fmt.Sprintf("%.2f", median(ours)), within(3, ratios(ours, old)))
	}
	return s, nil
}

func (b *bench) clusterOf(ctx context.Context, binary string) (*target, error) {
	defer b.useBinary(binary)()
	nodes, err := b.startNodes(ctx, 3)
	if err != nil {
		return nil, err
	}
	one := ratelimit.Whole(1)
	tight := client.Policy{Name: tightAgents, Match: tightAgents + "-*", Capacity: 2, RefillRate: one, IntervalSeconds: one}
	if _, err := nodes[0].Policies.Put(ctx, tight); err != nil {
		return nil, err
	}
	t := b.target(binary, binary, nodes...)
	t.more = []string{nodes[1].url, nodes[2].url}
	return t, converge(ctx, nodes)
}

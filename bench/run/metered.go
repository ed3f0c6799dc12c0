package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/openclaw/clawd/bench/goal"
)

// metered compares a reservation and its priced settlement with the same work in Redis, and in the
// binary of -before.
func metered(ctx context.Context, b *bench) (section, error) {
	s := section{Setup: fmt.Sprintf("%d customers with an assigned plan of three limits; TLS and an API key. "+
		"The servers take turns in %d rounds; medians. CPU time is the sum of all nodes.", b.agents, b.options.rounds)}
	s.head("server", "load", "CPU µs/call", "clawd ÷ this", "p99", "replicated bytes/call", "stored bytes/call")
	for _, nodes := range []int{1, 3} {
		if err := errors.Join(b.compareSellers(ctx, &s, nodes), b.stopAll()); err != nil {
			return s, err
		}
	}
	return s, b.compareServices(ctx, &s)
}

// compareSellers adds the rows and the goals for one size of a cluster.
func (b *bench) compareSellers(ctx context.Context, s *section, nodes int) error {
	ours, err := b.startClawdSeller(ctx, b.clawd, nodes)
	if err != nil {
		return err
	}
	redis, err := b.startRedisSeller(ctx, ours.nodes[0], nodes)
	if err != nil {
		return err
	}
	size := map[int]string{1: ", one node", 3: ", three nodes"}[nodes]
	all := []*contender{{label: "clawd" + size, seller: ours}, {label: "Redis" + size, seller: redis}}
	if b.before != "" {
		before, err := b.startClawdSeller(ctx, b.before, nodes)
		if err != nil {
			return err
		}
		all = append(all, &contender{label: "clawd before" + size, seller: before})
	}
	loads := []callLoad{b.busyCalls(), b.steadyCalls()}
	if err := b.sellInTurns(ctx, all, loads); err != nil {
		return err
	}
	if nodes == 1 { // All nodes of a cluster store the same.
		for _, c := range all {
			if err := c.measureStore(ctx); err != nil {
				return fmt.Errorf("%s: %w", c.label, err)
			}
		}
	}
	addCallRows(s, all, loads)
	addCallGoals(s, all, loads[0], nodes)
	return nil
}

// addCallGoals takes clawd, Redis, and perhaps the earlier clawd.
func addCallGoals(s *section, all []*contender, busy callLoad, nodes int) {
	ours := all[0].rounds[busy]
	if nodes == 1 {
		redis := all[1].rounds[busy]
		for _, most := range []float64{1.5, 1} { // clawd has reached neither, so there is no bound to guard.
			s.Goals = append(s.Goals, goal.AtMost("CPU of one node ÷ Redis", median(ratios(ours.cpu, redis.cpu)), most, "%.2f").AsAim())
		}
		s.Ratios = append(s.Ratios, headlineRatio{"CPU time of a metered call", "Redis with Lua scripts", "metered-calls", ours.cpu, redis.cpu})
	}
	if len(all) < 3 {
		return
	}
	if nodes == 1 {
		s.boundAndAim("stored bytes ÷ before", all[0].storedPerCall/all[2].storedPerCall, 0.65, 0.5)
		return
	}
	before := all[2].rounds[busy]
	s.boundAndAim("CPU of three nodes ÷ before", median(ratios(ours.cpu, before.cpu)), 0.6, 0.4)
	s.boundAndAim("replicated bytes ÷ before", median(ratios(ours.replicated, before.replicated)), 0.65, 0.5)
}

func (s *section) boundAndAim(what string, got, bound, aim float64) {
	s.Goals = append(s.Goals, goal.AtMost(what, got, bound, "%.2f"), goal.AtMost(what, got, aim, "%.2f").AsAim())
}

// compareServices adds what a request to examples/plans costs the node.
func (b *bench) compareServices(ctx context.Context, s *section) error {
	ours, err := b.startService(ctx, b.clawd, ".")
	if err != nil {
		return err
	}
	all := []*contender{{label: "clawd behind `examples/plans`", seller: ours}}
	if b.before != "" {
		before, err := b.startReleasedService(ctx)
		if err != nil {
			return err
		}
		all = append(all, &contender{label: "clawd before, behind the released example", seller: before})
	}
	busy := b.busyCalls()
	if err := b.sellInTurns(ctx, all, []callLoad{busy}); err != nil {
		return err
	}
	addCallRows(s, all, []callLoad{busy})
	if len(all) > 1 {
		s.boundAndAim("CPU for a request to the example ÷ before", median(ratios(all[0].rounds[busy].cpu, all[1].rounds[busy].cpu)), 0.5, 0.3)
	}
	return nil
}

// addCallRows compares the first contender with the others.
func addCallRows(s *section, all []*contender, loads []callLoad) {
	whole := func(figure float64) string {
		if figure == 0 {
			return "–"
		}
		return fmt.Sprintf("%.0f", figure)
	}
	for _, l := range loads {
		for i, c := range all {
			r := c.rounds[l]
			var compared []float64
			if i > 0 {
				compared = ratios(all[0].rounds[l].cpu, r.cpu)
			}
			s.row(c.label, l.String(), whole(median(r.cpu)), spread(compared), micros(median(r.p99)), whole(median(r.replicated)), whole(c.storedPerCall))
		}
	}
}

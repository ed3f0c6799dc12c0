package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/openclaw/clawd/bench/goal"
)

// metered compares a reservation and its priced settlement with the same work in Redis, and in the
// binary of -before.
func metered(ctx context.Context, b *bench) (section, error) {
	s := section{Setup: fmt.Sprintf("Each of %d customers has a plan of three limits. The calls use TLS and an API key. "+
		"The servers take turns in %d rounds. We add up the CPU time of all nodes, also between the rounds, and divide it by the calls. "+
		"The other figures are medians.", b.agents, b.options.rounds)}
	s.Means = true // A median would leave out the rounds that have the compactions.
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
	if nodes == 1 {
		loads = append(loads, b.clientCalls())
	}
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
	b.addCallGoals(s, all[0], all[1], nodes)
	return nil
}

// addCallGoals compares clawd with Redis.
func (b *bench) addCallGoals(s *section, ours, redis *contender, nodes int) {
	ratio := func(l callLoad) float64 { return average(ours.rounds[l].cpu) / average(redis.rounds[l].cpu) }
	busy := b.busyCalls()
	if nodes > 1 {
		s.boundAndAim("CPU of three nodes ÷ Redis", ratio(busy), 2.1, 1.6)
		return
	}
	s.boundAndAim("CPU of one node ÷ Redis", ratio(busy), 1.6, 1.3)
	s.boundAndAim("CPU of one node behind the Go client ÷ Redis", ratio(b.clientCalls()), 1.3, 1)
	s.Ratios = append(s.Ratios, headlineRatio{"CPU time of a metered call", ours.rounds[busy].cpu, redis.rounds[busy].cpu})
}

// average includes the rare rounds with a compaction, which a median would leave out.
func average(figures []float64) (sum float64) {
	for _, figure := range figures {
		sum += figure
	}
	return sum / float64(len(figures))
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
			compared := "–"
			if ours := all[0].rounds[l].cpu; i > 0 {
				each := ratios(ours, r.cpu)
				compared = fmt.Sprintf("%.2f (%.2f–%.2f)", average(ours)/average(r.cpu), slices.Min(each), slices.Max(each))
			}
			s.row(c.label, l.String(), whole(average(r.cpu)), compared, micros(median(r.p99)), whole(median(r.replicated)), whole(c.storedPerCall))
		}
	}
}

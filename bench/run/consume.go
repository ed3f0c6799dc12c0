package main

import (
	"context"
	"fmt"

	"github.com/openclaw/clawd/bench/chart"
	"github.com/openclaw/clawd/bench/goal"
)

// consume is the main comparison: the cost of a call on clawd, on no-op servers, and on the alternatives to clawd.
func consume(ctx context.Context, b *bench) (section, error) {
	targets, err := b.comparison(ctx)
	if err != nil {
		return section{}, err
	}
	r, err := b.rounds(ctx, targets, b.options.rounds)
	if err != nil {
		return section{}, err
	}
	s := section{Setup: fmt.Sprintf("wrk uses one thread and %d connections. Each load lasts %s, and has calls of one token for %d agents. %s.", b.connections, b.duration, b.agents, r)}
	s.head("server", "requests/s", "CPU µs/request", "CPU ÷ mux no-op", "requests/s ÷ mux no-op", "requests/s ÷ fasthttp no-op", "p50", "p99", "wrk CPU µs", "others")
	bars := chart.Bars{Title: "Server CPU a consume call, µs", Subtitle: "median over the rounds, whiskers are the range; all processes of a server"}
	for _, t := range targets {
		cpus := r.each(t.name, sample.cpuPerRequest)
		s.row(t.label, fmt.Sprintf("%.0f", r.median(t.name, sample.perSecond)), fmt.Sprintf("%.2f", median(cpus)),
			spread(r.ratios(t.name, "mux", sample.cpuPerRequest)), spread(r.ratios(t.name, "mux", sample.perSecond)), spread(r.ratios(t.name, "fasthttp", sample.perSecond)),
			micros(r.median(t.name, sample.p50)), micros(r.median(t.name, sample.p99)), fmt.Sprintf("%.2f", r.median(t.name, sample.loadCPUPerRequest)),
			fmt.Sprintf("%.0f %%", 100*r.median(t.name, func(x sample) float64 { return x.others })))
		bars.Bars = append(bars.Bars, bar(t, cpus))
	}
	s.draw("consume.svg", "Server CPU a consume call", bars.SVG())
	s.note("After each load, we check that all agents had calls, and that their totals grew by the number of answers.")
	s.note("wrk saturates the machine, so its latencies mostly show how long calls wait for a processor. [Sustained loads](sustained.md) " +
		"has latencies at a constant rate.")
	s.note("Three nodes without a cluster replicate nothing. They need %s times the CPU time of one node, and have %s times its p99.",
		spread(r.ratios("apart", "clawd", sample.cpuPerRequest)), spread(r.ratios("apart", "clawd", sample.p99)))
	s.Goals = consumeGoals(r)
	cpu := func(name string) []float64 { return r.each(name, sample.cpuPerRequest) }
	s.Ratios = []headlineRatio{{"CPU time of a call", cpu("clawd"), cpu("redis")}}
	return s, nil
}

func bar(t *target, values []float64) chart.Bar {
	x := chart.Bar{Label: t.label, Value: median(values), Strong: t.name == "clawd" || t.name == "clawd3"}
	for i, v := range values {
		if i == 0 {
			x.Least = v
		}
		x.Least, x.Greatest = min(x.Least, v), max(x.Greatest, v)
	}
	return x
}

func consumeGoals(r rounds) []goal.Goal {
	cpu := median(r.ratios("clawd", "mux", sample.cpuPerRequest))
	rate := median(r.ratios("clawd", "mux", sample.perSecond))
	fast := median(r.ratios("clawd", "fasthttp", sample.perSecond))
	return []goal.Goal{
		goal.AtMost("CPU of a consume call ÷ gorilla/mux no-op", cpu, 0.80, "%.2f"),
		goal.AtMost("… stretch", cpu, 0.70, "%.2f"),
		goal.AtMost("CPU of a consume call with an API key ÷ fasthttp no-op", median(r.ratios("keyed", "fasthttp", sample.cpuPerRequest)), 0.85, "%.2f").AsAim(),
		{
			What: "requests/s ÷ gorilla/mux no-op, or ÷ fasthttp no-op", Want: "≥ 1.30, or ≥ 0.90",
			Got: fmt.Sprintf("%.2f, %.2f", rate, fast), Met: rate >= 1.30 || fast >= 0.90,
		},
		goal.AtMost("three nodes: CPU of all ÷ one node alone", median(r.ratios("clawd3", "clawd", sample.cpuPerRequest)), 1.35, "%.2f").AsAim(),
		goal.AtMost("three nodes: p99 ÷ that of one node alone", median(r.ratios("clawd3", "clawd", sample.p99)), 1.25, "%.2f").AsAim(),
		goal.AtLeast("three nodes: requests/s ÷ gorilla/mux no-op (twice patrol's 0.36)", median(r.ratios("clawd3", "mux", sample.perSecond)), 0.72, "%.2f"),
	}
}

// comparison starts the servers that are compared.
func (b *bench) comparison(ctx context.Context) ([]*target, error) {
	var targets []*target
	for _, s := range []struct{ kind, label string }{
		{"mux", "net/http + gorilla/mux, no-op"},
		{"nethttp", "net/http, no-op"},
		{"fasthttp", "fasthttp, no-op"},
		{"xrate", "net/http + x/time/rate, in memory"},
		{"redis", "net/http + Redis with Lua"},
	} {
		t, err := b.startBaseline(ctx, s.kind, s.label)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.kind, err)
		}
		targets = append(targets, t)
	}
	for _, s := range []struct {
		name, label string
		nodes       int
	}{{"clawd", "clawd", 1}, {"clawd3", "clawd, three nodes", 3}} {
		nodes, err := b.startNodes(ctx, s.nodes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.name, err)
		}
		if err := converge(ctx, nodes); err != nil {
			return nil, err
		}
		t := b.target(s.name, s.label, nodes...)
		if len(nodes) > 1 {
			t = b.balanced(s.name, s.label, nodes)
		}
		targets = append(targets, t)
	}
	apart, err := b.threeApart(ctx)
	if err != nil {
		return nil, err
	}
	n, err := b.startKeyed(ctx, false)
	if err != nil {
		return nil, err
	}
	keyed := b.target("keyed", "clawd, with an API key", n.node)
	keyed.load.key = n.key
	return append(targets, apart, keyed), nil
}

// threeApart starts three nodes that do not know each other. They show what sharing the machine costs without replication.
func (b *bench) threeApart(ctx context.Context) (*target, error) {
	var nodes []*node
	for range 3 {
		one, err := b.startNodes(ctx, 1)
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, one...)
	}
	return b.balanced("apart", "clawd, three nodes without a cluster", nodes), nil
}

// balanced divides the connections of one target among nodes, as a load balancer does.
func (b *bench) balanced(name, label string, nodes []*node) *target {
	t := b.targetAll(nodes)
	t.name = name
	t.label = label
	t.load.connections = max(1, b.connections/len(nodes))
	return t
}

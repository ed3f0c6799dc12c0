package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
)

// kindPolicies define the agents for the other kinds of calls. Each policy follows its parent.
var kindPolicies = []string{
	`{"name":"all","limits":[{"name":"tokens","unit":"tokens","capacity":4000000000,"refill_rate":1000000,"interval_seconds":60}]}`,
	`{"name":"four","match":"four-*","parent":"all","limits":[` +
		`{"name":"requests","unit":"requests","capacity":1000000000,"refill_rate":1000000,"interval_seconds":60},` +
		`{"name":"tokens","unit":"tokens","capacity":1000000000,"refill_rate":1000000,"interval_seconds":60},` +
		`{"name":"spend","unit":"money","capacity":"1000000","refill_rate":"1000000","interval_seconds":86400}]}`,
	`{"name":"ranged","match":"ranged-*","capacity":9000000000,"refill_rate":1000,"interval_seconds":1,"min_rate":1000,"max_rate":1000000}`,
	`{"name":"pooled","match":"pooled-*","capacity":9000000000,"refill_rate":1000,"interval_seconds":1,"pool":"wide"}`,
}

// Units of BenchmarkRefillCost: the additional cost of a decision over one with a static rate.
const (
	moreAdaptive = "adaptive-ns-more"
	morePooled   = "pool-ns-more"
)

// callsByKind are the kinds of calls that are compared, without their nodes.
func callsByKind() []*target {
	return []*target{
		{name: "plain", label: "plain", load: wrkLoad{prefix: fullAgents}},
		{name: "four", label: "four limits: requests, tokens, money, tokens of a group", load: wrkLoad{prefix: "four", body: `{"tokens":1,"amounts":{"money":"0.001"}}`}},
		{name: "ranged", label: "an adaptive rate", load: wrkLoad{prefix: "ranged"}},
		{name: "pooled", label: "a rate that is mostly borrowed from a pool", load: wrkLoad{prefix: "pooled"}},
		{name: "hold", label: "half of them holds, half their settlements", load: wrkLoad{prefix: fullAgents, script: "hold"}},
	}
}

// callKinds compares a plain call with one under four limits, an adaptive rate or a pool, and with a settled hold.
func callKinds(ctx context.Context, b *bench) (section, error) {
	targets := callsByKind()
	for _, t := range targets {
		if err := b.ownNode(ctx, t); err != nil {
			return section{}, err
		}
	}
	c, err := b.between(ctx, targets, 4*b.options.rounds)
	if err != nil {
		return section{}, err
	}
	if err := b.stopAll(); err != nil {
		return section{}, err
	}
	more, err := moreOf(ctx, "./internal/core/bucket", "BenchmarkRefillCost", moreAdaptive, morePooled)
	if err != nil {
		return section{}, err
	}
	return kindsSection(c, targets, more), nil
}

// ownNode starts a separate node for a kind of calls, so that one load does not pay for the compactions of another.
func (b *bench) ownNode(ctx context.Context, t *target) error {
	nodes, err := b.startNodes(ctx, 1)
	if err != nil {
		return err
	}
	n := nodes[0]
	if err := n.prepareKinds(ctx); err != nil {
		return err
	}
	kind := t.load
	*t = *b.target(t.name, t.label, n)
	t.load.prefix = kind.prefix
	t.answered = n.admitted
	if kind.body != "" {
		t.load.body = kind.body
	}
	switch {
	case kind.denied:
		t.load.denied, t.load.agents, t.load.script = true, kind.agents, cmp.Or(kind.script, t.load.script)
		return n.meet(ctx, kind.prefix, kind.agents) // takes the only token that each agent has
	case kind.script == "":
	case kind.script == batchScript:
		t.load = t.load.inBatches()
	default:
		t.load.script = kind.script
		t.answered = n.held
	}
	return nil
}

func kindsSection(c comparison, targets []*target, more map[string]float64) section {
	s := section{Setup: fmt.Sprintf("Each kind of call has its own node with %d agents. Each load lasts %s, and is repeated %d times. "+
		"We compare each load with the plain loads just before and after it, so *CPU ÷ plain* can differ from the quotient of the two CPU times. "+
		"The table shows the median ratio, and the 95 %% confidence interval of that median.", targets[0].load.agents, betweenLoad, c.times)}
	s.head("call", "requests/s", "CPU µs/request", "CPU ÷ plain", "p99")
	for _, t := range targets {
		of := func(f func(sample) float64) float64 { return median(each(c.samples[t.name], f)) }
		ratio := "1"
		if r := c.ratios[t.name]; r != nil {
			ratio = within(2, r)
		}
		s.row(t.label, fmt.Sprintf("%.0f", of(sample.perSecond)), fmt.Sprintf("%.2f", of(sample.cpuPerRequest)), ratio, micros(of(sample.p99)))
	}
	ratio := func(name string) float64 { return median(c.ratios[name]) }
	plain := median(each(c.samples[targets[0].name], sample.cpuPerRequest))
	dearer := func(unit string) float64 { return 1 + more[unit]/1000/plain }
	s.Goals = []goal.Goal{
		goal.AtMost("CPU of a call with four limits ÷ plain", ratio("four"), 1.5, "%.2f").AsAim(),
		goal.AtMost("CPU of a hold and its settlement ÷ plain", 2*ratio("hold"), 2.5, "%.2f").AsAim(),
		goal.AtMost("CPU of a call with an adaptive rate ÷ plain, by what the decision takes more", dearer(moreAdaptive), 1.03, "%.3f"),
		goal.AtMost("CPU of a call that draws on a pool ÷ plain, by what the decision takes more", dearer(morePooled), 1.03, "%.3f"),
	}
	s.note("Without HTTP, an adaptive rate takes %.0f ns more "+
		"than a fixed rate, and a pool adds %.0f ns (`go test -bench RefillCost ./internal/core/bucket`).", more[moreAdaptive], more[morePooled])
	return s
}

// held returns the number of holds that n has opened and settled.
func (n *node) held(ctx context.Context) (tally, error) {
	opened, err := n.metric(ctx, "clawd_holds_opened_total")
	if err != nil {
		return tally{}, err
	}
	settled, err := n.metric(ctx, "clawd_holds_settled_total")
	return tally{total: uint64(opened + settled)}, err
}

func (n *node) prepareKinds(ctx context.Context) error {
	pool := client.Pool{Name: "wide", CapacityPerSecond: ratelimit.Whole(9_000_000), MaxQueueDelayMS: new(int64(1000))}
	if _, err := n.Pools.Put(ctx, pool); err != nil {
		return err
	}
	for _, text := range kindPolicies {
		var p client.Policy
		if err := json.Unmarshal([]byte(text), &p); err != nil {
			return fmt.Errorf("policy %s: %w", text, err)
		}
		if _, err := n.Policies.Put(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

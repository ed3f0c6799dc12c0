package main

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"time"

	"github.com/openclaw/clawd/bench/chart"
	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/bench/load"
)

// rates of the open loop, each with its total duration and that of one turn.
var rates = []struct {
	perSecond        float64
	total, slice     time.Duration
	longest          float64 // goal: longest latency ÷ that of the no-op server next to busy peers, 0 = none
	name, file, what string
}{
	{10_000, 60 * time.Second, 15 * time.Second, 3, "10,000/s", "openloop-10k.svg", "10k"},
	{30_000, 20 * time.Second, 10 * time.Second, 0, "30,000/s", "openloop-30k.svg", "30k"},
}

// tailRatio is the goal for p99 ÷ that of the no-op server next to busy peers.
const tailRatio = 1.5

// openLoop measures latency at a constant rate. A no-op server, one of three nodes, the no-op server next to equally busy
// processes, and a single node take turns.
func openLoop(ctx context.Context, b *bench) (section, error) {
	noop, err := b.startBaseline(ctx, "fasthttp", "fasthttp, no-op")
	if err != nil {
		return section{}, err
	}
	nodes, err := b.startNodes(ctx, 3)
	if err != nil {
		return section{}, err
	}
	if err := converge(ctx, nodes); err != nil {
		return section{}, err
	}
	lone, err := b.startNodes(ctx, 1)
	if err != nil {
		return section{}, err
	}
	clawd := b.target("clawd3", "clawd, one of three nodes", nodes...)
	busy, shared, err := b.besideBusyPeers(ctx, noop, clawd)
	if err != nil {
		return section{}, err
	}
	clawd.beside = busy.measure
	targets := []*target{noop, clawd, shared, b.target("clawd", "clawd, without other nodes", lone...)}
	s := section{Setup: fmt.Sprintf("The [generator](load/doc.go) has %d connections, and sends calls for %d agents. The other two nodes receive every row. "+
		"In the baseline, two processes take their place. Every 100 ms, these processes use the CPU in one burst. "+
		"In total, they use as much CPU time as the two nodes did in the turn before.",
		b.connections, b.agents)}
	s.head("rate", "server", "answered", "p50", "p90", "p99", "p99.9", "max", "generator CPU µs", "others")
	for _, rate := range rates {
		var lines []*sequence
		for range int(rate.total / rate.slice) {
			for i, t := range targets {
				if len(lines) <= i {
					lines = append(lines, &sequence{target: t})
				}
				if err := lines[i].run(ctx, b, rate.perSecond, rate.slice); err != nil {
					return section{}, err
				}
			}
		}
		for _, l := range lines {
			s.row(append([]string{rate.name, l.target.label}, l.cells()...)...)
		}
		s.draw(rate.file, "Latency at "+rate.name, percentilePlot(rate.name, lines))
		s.Goals = append(s.Goals, openLoopGoals(rate.name, rate.longest, lines)...)
	}
	gc, err := nodes[0].metric(ctx, "go_gc_duration_seconds_count")
	if err != nil {
		return section{}, err
	}
	flushes, err := nodes[0].metric(ctx, "clawd_flush_duration_seconds_count")
	if err != nil {
		return section{}, err
	}
	compactions, err := nodes[0].metric(ctx, "clawd_storage_compactions_total")
	if err != nil {
		return section{}, err
	}
	s.note("From its start to the last turn, including its idle time, the loaded node ran %.0f flushes, %.0f compactions and %.0f garbage collections.",
		flushes, compactions, gc)
	return s, nil
}

func openLoopGoals(rate string, longest float64, lines []*sequence) []goal.Goal {
	clawd, noop := lines[1], lines[2]
	goals := []goal.Goal{
		goal.AtMost("open loop at "+rate+": p99"+overBusyNoOp, ratio(clawd.sum.Latency.Quantile(0.99), noop.sum.Latency.Quantile(0.99)), tailRatio, "%.2f").AimIf(longest == 0),
	}
	if longest > 0 {
		goals = append(goals, goal.AtMost("open loop at "+rate+": longest"+overBusyNoOp, ratio(clawd.sum.Latency.Max(), noop.sum.Latency.Max()), longest, "%.2f"))
	}
	missing := clawd.sum.Lost + clawd.sum.Refused
	return append(goals, goal.Bound("open loop at "+rate+": everything answered", "all", fmt.Sprintf("%d of %d", clawd.sum.Answered, clawd.sum.Due), missing == 0))
}

func ratio(a, b time.Duration) float64 { return float64(a) / float64(max(b, 1)) }

// sequence has the results of all turns of one server at a rate.
type sequence struct {
	target  *target
	request func(uint64) []byte // nil: calls that take one token
	sum     load.Result
	others  []float64
	p99s    []float64     // of each turn, in seconds
	cpu     time.Duration // of the server
}

func (q *sequence) run(ctx context.Context, b *bench, rate float64, d time.Duration) error {
	if err := settle(ctx, q.target.procs); err != nil {
		return err
	}
	before, err := machineUsage()
	if err != nil {
		return err
	}
	cpu, err := cpuOf(q.target.procs)
	if err != nil {
		return err
	}
	request := q.request
	if request == nil {
		request = load.Agents(fullAgents, b.agents)
	}
	var res *load.Result
	err = q.target.accompanied(ctx, func() (err error) {
		res, err = load.Run(ctx, load.Options{
			Addr: strings.TrimPrefix(q.target.url, "http://"), Rate: rate, Duration: d,
			Connections: q.target.load.connections, Request: request,
		})
		return err
	})
	if err != nil {
		return err
	}
	after, err := machineUsage()
	if err != nil {
		return err
	}
	cpuAfter, err := cpuOf(q.target.procs)
	if err != nil {
		return err
	}
	q.others = append(q.others, others(before, after, cpuAfter-cpu+res.CPU).Seconds()/(res.Elapsed.Seconds()*float64(runtime.NumCPU())))
	q.p99s = append(q.p99s, res.Latency.Quantile(0.99).Seconds())
	q.cpu += cpuAfter - cpu
	q.sum.Due += res.Due
	q.sum.Answered += res.Answered
	q.sum.Refused += res.Refused
	q.sum.Lost += res.Lost
	q.sum.CPU += res.CPU
	q.sum.Latency.Merge(&res.Latency)
	b.say("%6.0f/s  %-9s p50 %-8s p99 %-8s max %-8s lost %d  others %2.0f %%", rate, q.target.name, latency(res.Latency.Quantile(0.5)),
		latency(res.Latency.Quantile(0.99)), latency(res.Latency.Max()), res.Lost, 100*q.others[len(q.others)-1])
	return ctx.Err()
}

func (q *sequence) cells() []string {
	h := &q.sum.Latency
	cells := []string{fmt.Sprintf("%d of %d", q.sum.Answered, q.sum.Due)}
	for _, p := range []float64{0.5, 0.9, 0.99, 0.999} {
		cells = append(cells, latency(h.Quantile(p)))
	}
	return append(cells, latency(h.Max()), fmt.Sprintf("%.2f", float64(q.sum.CPU.Microseconds())/float64(max(q.sum.Due, 1))),
		fmt.Sprintf("%.0f %%", 100*median(q.others)))
}

// percentilePlot plots latency by percentile: each step to the right has a tenth of the requests of the step before.
func percentilePlot(rate string, lines []*sequence) string {
	l := chart.Lines{
		Title: "Latency at " + rate + ", open loop", Subtitle: "from when a request was due; clawd syncs with two other nodes on the machine",
		X: "share of the requests", Y: "ms", Log: true,
	}
	quantiles := []float64{0.5, 0.75, 0.9, 0.95, 0.99, 0.995, 0.999, 0.9995, 0.9999, 1}
	for i, q := range quantiles {
		label := fmt.Sprintf("%v %%", 100*q)
		if q == 1 {
			label = "max"
		}
		l.Ticks = append(l.Ticks, chart.Tick{At: float64(i), Label: label})
	}
	for _, q := range lines {
		s := chart.Series{Label: q.target.label}
		for i, p := range quantiles {
			s.X = append(s.X, float64(i))
			s.Y = append(s.Y, max(q.sum.Latency.Quantile(p).Seconds()*1000, 0.001))
		}
		l.Series = append(l.Series, s)
	}
	return l.SVG()
}

const overBusyNoOp = " ÷ no-op server next to equally busy processes"

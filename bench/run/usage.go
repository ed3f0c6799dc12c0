package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/openclaw/clawd/bench/load"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/rating"
)

const (
	// eventRate is the number of usage events per second, and eventSlice the duration of one load.
	eventRate  = 10_000
	eventSlice = 10 * time.Second
	// Pairs of an agent and a model that the events are about.
	usageAgents = 1000
	usageModels = 5
	// usageConnections is the number of clients. Each waits for the fsync of its event before it sends the next.
	usageConnections = 512
)

// report is a way to report events, or its baseline.
type report struct {
	name, label string
	size        int   // events a request
	rated       *node // the node that rates them; nil = none
	sequence
	// before is the same load on the binary of -before, or nil.
	before *report
}

// usageReports lists the ways to report events. Each follows its baselines: a server that only responds, and one that
// also waits for the disk. inMemory shows a node's own share. before runs the binary of -before, or is nil.
func usageReports(onDisk, inMemory, before *node) []*report {
	single := &report{name: "single", label: "clawd, one event a request", size: 1, rated: onDisk}
	batch := &report{name: "batch", label: "clawd, 100 events a request", size: 100, rated: onDisk}
	reports := []*report{
		{name: "mux", label: "gorilla/mux, no-op", size: 1},
		single,
		{name: "synced", label: "gorilla/mux, appends 100 events to a file and syncs it", size: 100},
		batch,
		{name: "memory", label: "clawd, 100 events a request, its files in memory", size: 100, rated: inMemory},
	}
	if before == nil {
		return reports
	}
	single.before = &report{name: "single-before", label: "`-before`, one event a request", size: 1, rated: before}
	batch.before = &report{name: "batch-before", label: "`-before`, 100 events a request", size: 100, rated: before}
	return append(reports, single.before, batch.before)
}

// memoryDir is where Linux has a file system in memory.
const memoryDir = "/dev/shm"

// startRater starts a node that knows a price, with its data in dir.
func (b *bench) startRater(ctx context.Context, name, dir string) (*node, error) {
	b.say("clawd is starting, its data in %s", dir)
	n, err := b.newNode(name, "", dir)
	if err != nil {
		return nil, err
	}
	if err := n.start(ctx); err != nil {
		return nil, err
	}
	_, err = n.Prices.Put(ctx, client.Price{Model: "model-*", Currency: "USD", InputPerMillion: 2 * rating.Unit, OutputPerMillion: 8 * rating.Unit})
	return n, err
}

// startRaterBefore is startRater for the binary of -before. It returns nil without that flag.
func (b *bench) startRaterBefore(ctx context.Context) (n *node, err error) {
	if b.options.before != "" {
		defer b.useBinary(b.options.before)()
		n, err = b.startRater(ctx, "before", b.dir("before"))
	}
	return n, err
}

// usageEvents measures the latency of usage events at a constant rate, until they are rated and durable. Baselines that
// rate nothing take turns with the node.
func usageEvents(ctx context.Context, b *bench) (_ section, err error) {
	memory, err := os.MkdirTemp(memoryDir, "clawd-bench-")
	if err != nil {
		return section{}, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(memory)) }()
	onDisk, err := b.startRater(ctx, "disk", b.dir("data"))
	if err != nil {
		return section{}, err
	}
	inMemory, err := b.startRater(ctx, "memory", memory)
	if err != nil {
		return section{}, err
	}
	before, err := b.startRaterBefore(ctx)
	if err != nil {
		return section{}, err
	}
	reports := usageReports(onDisk, inMemory, before)
	for _, r := range reports {
		if r.rated != nil {
			r.target = b.target(r.name, r.label, r.rated)
		} else if r.target, err = b.startBaseline(ctx, r.name, r.label); err != nil {
			return section{}, err
		}
		r.target.load.connections = usageConnections
	}
	rounds := max(2, b.options.rounds/2)
	for round := range rounds {
		for _, r := range reports {
			if r.name != "mux" {
				r.request = load.UsageEvents(fmt.Sprintf("%s-%d", r.name, round), "usage", usageAgents, usageModels, r.size)
			}
			if err := r.run(ctx, b, eventRate/float64(r.size), eventSlice); err != nil {
				return section{}, err
			}
		}
	}
	for _, n := range []*node{onDisk, inMemory, before} {
		if n == nil {
			continue
		}
		if err := checkBilled(ctx, n, reports); err != nil {
			return section{}, err
		}
	}
	if err := b.stopAll(); err != nil { // before their data go
		return section{}, err
	}
	s := usageSection(reports, rounds)
	if before != nil {
		s.Flags = " -before $(tools/previous.sh)"
	}
	return s, nil
}

// checkBilled makes sure that the node billed the events that it answered, each
// once.
func checkBilled(ctx context.Context, n *node, reports []*report) error {
	var reported uint64
	for _, r := range reports {
		if r.sum.Lost+r.sum.Refused > 0 {
			return fmt.Errorf("%s: %d requests were refused, %d got no answer", r.label, r.sum.Refused, r.sum.Lost)
		}
		if r.rated == n {
			reported += r.sum.Answered * uint64(r.size)
		}
	}
	billed, err := n.metric(ctx, "clawd_usage_events_total")
	if err != nil {
		return err
	}
	var stated uint64
	for i := range usageAgents {
		s, err := n.Usage.Statement(ctx, fmt.Sprintf("usage-%05d", i), client.StatementOptions{GroupBy: "day"})
		if err != nil {
			return err
		}
		for _, item := range s.Items {
			stated += item.Requests
		}
	}
	if uint64(billed) != reported || stated != reported {
		return fmt.Errorf("%d events were answered, %.0f billed, %d stand in the statements", reported, billed, stated)
	}
	return nil
}

func usageSection(reports []*report, rounds int) section {
	s := section{Setup: fmt.Sprintf("Each server gets %d events a second, in %d turns of %s over %d connections. The events belong to %d agents and %d models with"+
		" a price. The baselines get the same requests, but do not price the events.",
		eventRate, rounds, eventSlice, usageConnections, usageAgents, usageModels)}
	s.head("server", "requests/s", "p50", "p90", "p99", "max", "CPU µs/event", "CPU ÷ no-op", "others")
	floor := reports[0].cpuPerEvent()
	for _, r := range reports {
		h := &r.sum.Latency
		s.row(r.label, fmt.Sprint(eventRate/r.size), latency(h.Quantile(0.5)), latency(h.Quantile(0.9)), latency(h.Quantile(0.99)), latency(h.Max()),
			fmt.Sprintf("%.1f", r.cpuPerEvent()), fmt.Sprintf("%.2f", r.cpuPerEvent()/floor), fmt.Sprintf("%.0f %%", 100*median(r.others)))
		if r.before != nil {
			s.note("%s: p99 ÷ that of `-before` in the same round is %s.", r.label, spread(r.p99Ratios()))
		}
	}
	s.note("The node's counter and the statements of all agents show that each answered event was billed once.")
	return s
}

// p99Ratios compares each round with the same round of the binary of -before.
func (r *report) p99Ratios() []float64 {
	ratios := make([]float64, len(r.p99s))
	for i := range ratios {
		ratios[i] = r.p99s[i] / r.before.p99s[i]
	}
	return ratios
}

// cpuPerEvent is in microseconds.
func (r *report) cpuPerEvent() float64 {
	return float64(r.cpu.Microseconds()) / float64(max(r.sum.Answered, 1)) / float64(r.size)
}

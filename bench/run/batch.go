package main

import (
	"context"
	"fmt"

	"github.com/openclaw/clawd/bench/goal"
)

const batchScript = "batch"

// inBatches returns the load with a thousand decisions in each request.
func (l wrkLoad) inBatches() wrkLoad {
	l.script = batchScript
	l.checks = 1000
	l.connections = 8
	return l
}

// batch measures requests with a thousand decisions each.
func batch(ctx context.Context, b *bench) (section, error) {
	nodes, err := b.startNodes(ctx, 1)
	if err != nil {
		return section{}, err
	}
	t := b.target("batch", "POST /v1/consume", nodes[0])
	t.load = t.load.inBatches()
	single := b.target("single", "single calls", nodes[0])
	r, err := b.rounds(ctx, []*target{t, single}, max(3, b.options.rounds-2))
	if err != nil {
		return section{}, err
	}
	perSecond := func(s sample) float64 { return s.perSecond() * float64(s.checks) }
	cpu := func(s sample) float64 { return s.cpuPerRequest() / float64(s.checks) * 1000 }
	rate := r.each("batch", perSecond)
	s := section{Setup: fmt.Sprintf("One node gets batches of 1000 checks over %d connections. Each check takes one token from one of %d agents. %s.", t.load.connections, b.agents, r)}
	s.head("call", "decisions/s", "least–greatest", "CPU ns/decision", "p50 of a batch", "p99 of a batch")
	s.row("`POST /v1/consume`", fmt.Sprintf("%.2f M", median(rate)/1e6), extent(rate, 1e-6, "%.2f"), fmt.Sprintf("%.0f", r.median("batch", cpu)),
		micros(r.median("batch", sample.p50)), micros(r.median("batch", sample.p99)))
	s.note("The totals of the agents grew by 1000 for each answered batch.")
	gain := float64(t.load.checks) * median(r.ratios("batch", "single", sample.perSecond))
	s.Goals = []goal.Goal{goal.AtLeast("decisions a second in batches of 1000 ÷ in single calls", gain, 24.5, "%.1f")}
	return s, nil
}

func extent(values []float64, scale float64, format string) string {
	least, greatest := values[0], values[0]
	for _, v := range values {
		least, greatest = min(least, v), max(greatest, v)
	}
	return fmt.Sprintf(format+"–"+format, least*scale, greatest*scale)
}

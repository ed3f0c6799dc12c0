package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/test/process"
)

// lookers is the number of concurrent consoles and Prometheus servers. The cost of one is below the noise of a load, so
// it is measured as a tenth of the cost of ten.
const lookers = 10

// lookPairs is how many pairs of windows belong to a round of the other parts.
const lookPairs = 5

// monitored compares a cluster with itself while consoles show its overview and Prometheus scrapes it.
func monitored(ctx context.Context, b *bench) (section, error) {
	s := section{Setup: fmt.Sprintf("A steady load in windows of %s, every second of which is looked at by %d consoles (the overview of the loaded node: the stream of its figures; the busiest agents every %s) "+
		"and by %d Prometheuses (a scrape of each node every %s). The ratios are for one console and one Prometheus, a tenth of what ten cost: the median of all pairs of windows, and the interval it is in "+
		"with a probability of 95 %%. CPU is that of all nodes.", window, lookers, listEvery, lookers, scrapeEvery)}
	s.head("cluster", "pairs", "requests/s", "CPU µs/request", "CPU ÷ unwatched", "requests/s ÷ unwatched")
	for _, size := range []struct {
		label string
		nodes int
	}{{"one node", 1}, {"three nodes, load and console on one", 3}} {
		nodes, err := b.startNodes(ctx, size.nodes)
		if err != nil {
			return section{}, err
		}
		if err := converge(ctx, nodes); err != nil {
			return section{}, err
		}
		pairs, err := b.pairs(ctx, nodes, lookPairs*b.options.rounds, func(ctx context.Context) (func() error, error) { return lookAt(ctx, nodes) })
		if err != nil {
			return section{}, err
		}
		s.looked(size.label, pairs)
		if err := s.lookedAlone(ctx, nodes); err != nil {
			return section{}, err
		}
		if err := b.stopAll(); err != nil {
			return section{}, err
		}
	}
	return s, nil
}

func (s *section) looked(label string, pairs []pair) {
	var requests, each []float64
	for _, p := range pairs {
		requests, each = append(requests, p.without.perSecond()), append(each, p.without.cpuPerRequest())
	}
	cpu, rate := byOne(pairs, stretch.cpuPerRequest), byOne(pairs, stretch.perSecond)
	s.row(label, fmt.Sprint(len(pairs)), fmt.Sprintf("%.0f", median(requests)), fmt.Sprintf("%.2f", median(each)), within(3, cpu), within(3, rate))
	s.Goals = append(s.Goals,
		goal.AtMost("being watched, "+label+": CPU of a consume call ÷ unwatched", median(cpu), 1.02, "%.3f"),
		goal.AtLeast("being watched, "+label+": requests/s ÷ unwatched", median(rate), 0.98, "%.3f"))
}

// byOne returns, for each pair, the factor by which one console and one Prometheus change f.
func byOne(pairs []pair, f func(stretch) float64) []float64 {
	out := make([]float64, len(pairs))
	for i, p := range pairs {
		out[i] = 1 + (f(p.with)/f(p.without)-1)/lookers
	}
	return out
}

// within formats the median of ratios with its confidence interval.
func within(digits int, ratios []float64) string {
	low, high := medianInterval(ratios)
	return fmt.Sprintf("%.*f (%.*f–%.*f)", digits, median(ratios), digits, low, digits, high)
}

// lookedAlone reports the cost of monitoring on otherwise idle nodes.
func (s *section) lookedAlone(ctx context.Context, nodes []*node) error {
	if len(nodes) > 1 {
		cost, err := costOfConsole(ctx, nodes)
		if err != nil {
			return err
		}
		if cost <= 0 {
			s.note("By itself an open console costs %d nodes less than their idle CPU time varies.", len(nodes))
			return nil
		}
		s.note("By itself a console that is open costs %d nodes together %s of CPU a second: as long as there is one, the others are asked for their figures, however many there are.", len(nodes), latency(cost))
		return nil
	}
	for _, q := range []struct {
		what, path string
		every      time.Duration
	}{{"a scrape", "/metrics", scrapeEvery}, {"the list of the busiest agents", "/v1/agents?top=8", listEvery}, {"five minutes of figures, when the page is opened,", "/v1/stream/stats?once", 0}} {
		cost, err := nodes[0].costOf(ctx, q.path)
		if err != nil {
			return err
		}
		text := fmt.Sprintf("By itself %s costs the node %s of CPU", q.what, latency(cost))
		if q.every > 0 {
			text += fmt.Sprintf(": once in %s that is %.2f %% of one processor", q.every, 100*cost.Seconds()/q.every.Seconds())
		}
		s.note("%s.", text)
	}
	return nil
}

// costOf returns the CPU time that an idle node needs for a request, above its idle use.
func (n *node) costOf(ctx context.Context, path string) (time.Duration, error) {
	const times = 200
	cost, err := beyondIdling(ctx, []*node{n}, 0, func() error {
		for range times {
			if _, err := get(ctx, n.url+path); err != nil {
				return n.died(err)
			}
		}
		return nil
	})
	return cost / times, err
}

// costOfConsole returns the CPU time per second that an open console costs all nodes.
func costOfConsole(ctx context.Context, nodes []*node) (time.Duration, error) {
	const (
		seconds = 4
		linger  = 7 * time.Second // nodes keep polling each other for a while
	)
	cost, err := beyondIdling(ctx, nodes, linger, func() error {
		w := newWatcher(ctx)
		if err := w.console(nodes[0], 0); err != nil {
			return err
		}
		err := pause(ctx, seconds*time.Second)
		return errors.Join(err, w.stop())
	})
	return cost / seconds, err
}

// beyondIdling returns the CPU time that nodes use during act, minus their idle use in the same time. It measures both
// twice, act first and last, so that background work of an earlier load affects both. The work that act starts ends
// within linger.
func beyondIdling(ctx context.Context, nodes []*node, linger time.Duration, act func() error) (time.Duration, error) {
	var procs []*process.Process
	for _, n := range nodes {
		procs = append(procs, n.proc)
	}
	if err := settle(ctx, procs); err != nil {
		return 0, err
	}
	var took, asked, idled time.Duration
	metered := func(sum *time.Duration, act func() error) error {
		before, err := cpuOf(procs)
		if err != nil {
			return err
		}
		if err := act(); err != nil {
			return err
		}
		after, err := cpuOf(procs)
		*sum += after - before
		return err
	}
	timed := func() error {
		began := time.Now()
		err := act()
		took += time.Since(began)
		return err
	}
	if err := metered(&asked, timed); err != nil {
		return 0, err
	}
	if err := pause(ctx, linger); err != nil {
		return 0, err
	}
	if err := metered(&idled, func() error { return pause(ctx, 2*took) }); err != nil {
		return 0, err
	}
	if err := metered(&asked, timed); err != nil {
		return 0, err
	}
	return max(asked-idled, 0) / 2, nil
}

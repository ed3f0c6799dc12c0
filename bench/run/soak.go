package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"strings"
	"time"

	"github.com/openclaw/clawd/bench/chart"
	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/bench/load"
)

const (
	soakAgents = 100_000
	// soakShare is the rate as a share of the throughput of a closed loop. A closed loop is cheaper
	// for each call, because its calls arrive together. At 70 %, three nodes and the generator filled
	// two processors, and the p99 showed only how long they waited for each other.
	soakShare = 0.25
	soakSteps = 60 // samples of a soak
)

// watched is a figure that must not grow. The allowance limits how far its median over the last third of a soak may
// exceed that over the first third. It has a relative and an absolute part, because small numbers fluctuate, and because
// the connections of the load, each with a goroutine and a descriptor, may be open or closed at a sample.
type watched struct {
	name, unit string
	scale      float64 // from what is sampled to unit
	share      float64
	allowance  float64 // in unit
	of         func(*soakSample) float64
}

var everythingWatched = []watched{
	{"resident memory of the loaded node", "MB", 1e-6, 0.10, 20, func(s *soakSample) float64 { return s.loaded.rss }},
	{"resident memory of a peer", "MB", 1e-6, 0.10, 20, func(s *soakSample) float64 { return s.peer.rss }},
	{"goroutines", "", 1, 0, 80, func(s *soakSample) float64 { return s.loaded.goroutines }},
	{"file descriptors", "", 1, 0, 80, func(s *soakSample) float64 { return s.loaded.descriptors }},
	{"data on disk", "MB", 1e-6, 0.25, 64, func(s *soakSample) float64 { return s.loaded.disk }},
	{"p99", "ms", 1e3, 0.50, 2, func(s *soakSample) float64 { return s.p99 }},
}

// soakSample is one moment of a soak, with the latency since the one before.
type soakSample struct {
	at           time.Duration
	loaded, peer nodeSample
	p99          float64 // seconds
}

type nodeSample struct{ rss, writeBuffers, goroutines, descriptors, disk float64 }

// soak loads one of three nodes for a long time and reports figures that grow.
func soak(ctx context.Context, b *bench) (section, error) {
	nodes, err := b.startNodes(ctx, 3)
	if err != nil {
		return section{}, err
	}
	if err := converge(ctx, nodes); err != nil {
		return section{}, err
	}
	rate, err := b.sustainable(ctx, nodes)
	if err != nil {
		return section{}, err
	}
	samples, sum, err := b.soakFor(ctx, nodes, rate)
	if err != nil {
		return section{}, err
	}
	s := section{Setup: fmt.Sprintf("One of three nodes gets %.0f calls a second for %s, for %d agents. That rate is %.0f %% of what the node answered in a closed loop "+
		"of %d connections. The table compares the medians of the first and the last third of the time, after a warm-up of one tenth.",
		rate, b.soak, soakAgents, 100*soakShare, b.connections)}
	s.head("what", "first third", "last third", "bound")
	for _, w := range everythingWatched {
		first, last := w.thirds(samples)
		bound := first*(1+w.share) + w.allowance
		s.row(w.name, w.show(first), w.show(last), w.show(bound))
		s.Goals = append(s.Goals, goal.Bound(w.name, "≤ "+w.show(bound), w.show(last), last <= bound))
	}
	missing := sum.Due - sum.Answered
	s.Goals = append(s.Goals, goal.Bound("soak: everything answered", "all", fmt.Sprintf("%d of %d", sum.Answered, sum.Due), missing == 0))
	s.note("Over the whole time, the p50 was %s, the p99 %s and the p99.9 %s. The slowest call took %s.", latency(sum.Latency.Quantile(0.5)), latency(sum.Latency.Quantile(0.99)),
		latency(sum.Latency.Quantile(0.999)), latency(sum.Latency.Max()))
	s.draw("soak-memory.svg", "Memory and disk over the soak", soakPlot("Memory and disk over the soak", "MB", samples, 0, 1, 4))
	s.draw("soak-p99.svg", "p99 over the soak", soakPlot("p99 over the soak", "ms", samples, 5))
	return s, nil
}

// sustainable is the rate of the soak.
func (b *bench) sustainable(ctx context.Context, nodes []*node) (float64, error) {
	if err := nodes[0].meet(ctx, fullAgents, soakAgents); err != nil {
		return 0, err
	}
	l := b.spread()
	l.agents, l.duration = soakAgents, 5*time.Second
	res, _, err := l.run(ctx, nodes[0].url)
	if err != nil {
		return 0, err
	}
	rate := math.Floor(soakShare*float64(res.Requests)/(float64(res.DurationUS)/1e6)/100) * 100
	b.say("a closed loop got through %d requests in %d ms; the soak is at %.0f/s", res.Requests, res.DurationUS/1000, rate)
	return rate, nil
}

func (b *bench) soakFor(ctx context.Context, nodes []*node, rate float64) (samples []*soakSample, sum load.Result, err error) {
	began := time.Now()
	step := max(b.soak/soakSteps, time.Second)
	requests := load.Agents(fullAgents, soakAgents)
	for time.Since(began) < b.soak {
		offset := sum.Due
		res, err := load.Run(ctx, load.Options{
			Addr: strings.TrimPrefix(nodes[0].url, "http://"), Rate: rate, Duration: step, Connections: b.connections,
			Request: func(i uint64) []byte { return requests(offset + i) },
		})
		if err != nil {
			return nil, sum, err
		}
		if err := ctx.Err(); err != nil {
			return nil, sum, err
		}
		sum.Due += res.Due
		sum.Answered += res.Answered
		sum.Latency.Merge(&res.Latency)
		s := &soakSample{at: time.Since(began), p99: res.Latency.Quantile(0.99).Seconds()}
		if err := errors.Join(s.loaded.take(ctx, nodes[0]), s.peer.take(ctx, nodes[1])); err != nil {
			return nil, sum, err
		}
		samples = append(samples, s)
		b.say("%6.0f/s  p99 %-8s resident %.0f MB (write buffers %.0f), peer %.0f MB (%.0f), %.0f goroutines, %.0f descriptors, disk %.0f MB",
			rate, latency(res.Latency.Quantile(0.99)), s.loaded.rss/1e6, s.loaded.writeBuffers/1e6, s.peer.rss/1e6, s.peer.writeBuffers/1e6,
			s.loaded.goroutines, s.loaded.descriptors, s.loaded.disk/1e6)
	}
	if len(samples) < 6 {
		return nil, sum, fmt.Errorf("%d samples are too few to tell what grows: soak for longer", len(samples))
	}
	return samples, sum, nil
}

// take looks at n.
func (s *nodeSample) take(ctx context.Context, n *node) (err error) {
	if s.rss, err = residentBytes(n.proc.PID()); err != nil {
		return err
	}
	if s.writeBuffers, err = n.metric(ctx, "clawd_storage_write_buffer_bytes"); err != nil {
		return err
	}
	if s.goroutines, err = n.metric(ctx, "go_goroutines"); err != nil {
		return err
	}
	if s.descriptors, err = n.metric(ctx, "process_open_fds"); err != nil {
		return err
	}
	s.disk, err = sizeOf(n.dir)
	return err
}

// sizeOf adds up the files under a directory that the store may be changing.
func sizeOf(dir string) (sum float64, err error) {
	err = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil // compacted away since it was listed
		}
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err == nil {
			sum += float64(info.Size())
		}
		return err
	})
	return sum, err
}

// thirds are the medians over the first and the last third, without the first
// tenth.
func (w watched) thirds(samples []*soakSample) (first, last float64) {
	samples = samples[len(samples)/10:]
	third := max(1, len(samples)/3)
	of := func(part []*soakSample) float64 {
		var values []float64
		for _, s := range part {
			values = append(values, w.of(s)*w.scale)
		}
		return median(values)
	}
	return of(samples[:third]), of(samples[len(samples)-third:])
}

func (w watched) show(v float64) string {
	return strings.TrimSpace(fmt.Sprintf("%.4g %s", v, w.unit))
}

func soakPlot(title, unit string, samples []*soakSample, which ...int) string {
	l := chart.Lines{Title: title, Subtitle: "one sample a step; steps are a sixtieth of the soak", X: "minutes", Y: unit}
	for _, i := range which {
		w := everythingWatched[i]
		s := chart.Series{Label: w.name}
		for _, x := range samples {
			s.X = append(s.X, x.at.Minutes())
			s.Y = append(s.Y, w.of(x)*w.scale)
		}
		l.Series = append(l.Series, s)
	}
	return l.SVG()
}

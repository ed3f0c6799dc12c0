package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/replay"
	"github.com/openclaw/clawd/test/cluster"
)

const (
	poolName = "downstream"
	static   = "static"
	adaptive = "adaptive"
	calm     = 10_000 // requests a second, unscaled
)

type settings struct {
	duration, delay time.Duration
	scale           float64
	capacities      []float64
	rounds          int
	few             bool
	seed            uint64
	write, spin     bool
	page            string
	plots           string
	results         string
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := play(ctx, os.Args[1:]); err != nil {
		if !errors.Is(err, flag.ErrHelp) {
			fmt.Fprintln(os.Stderr, "surge:", err)
		}
		os.Exit(1)
	}
}

func parse(args []string) (s settings, err error) {
	f := flag.NewFlagSet("surge", flag.ContinueOnError)
	var capacities string
	f.DurationVar(&s.duration, "duration", 5*time.Minute, "length of a run; the surge takes a tenth of it")
	f.DurationVar(&s.delay, "max-queue-delay", 50*time.Millisecond, "how long requests may wait downstream")
	f.Float64Var(&s.scale, "scale", 25, "divide all rates by this")
	f.StringVar(&capacities, "capacity", "28000,32000", "capacities of the downstream in requests a second, before -scale")
	f.IntVar(&s.rounds, "rounds", 1, "number of times to run all of it")
	f.BoolVar(&s.few, "few", false, "ten agents carry the surge, not all")
	f.Uint64Var(&s.seed, "seed", 1, "of the arrivals")
	f.BoolVar(&s.write, "write", false, "update the page, its plots and the results file")
	f.BoolVar(&s.spin, "spin", false, "only take half a core, as the neighbour of a run")
	f.StringVar(&s.page, "page", "bench/refill.md", "`page` that holds the table")
	f.StringVar(&s.plots, "plots", "docs/plots", "`directory` of the plots")
	f.StringVar(&s.results, "results", "bench/surge.json", "`file` for what else is reckoned from it")
	if err := f.Parse(args); err != nil {
		return s, err
	}
	for text := range strings.SplitSeq(capacities, ",") {
		g, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
		if err != nil || !(g > 0) {
			return s, fmt.Errorf("-capacity %q: want numbers greater than 0", text)
		}
		s.capacities = append(s.capacities, g)
	}
	if s.duration < 10*time.Second || s.duration%time.Second != 0 || !(s.scale >= 1) || s.rounds < 1 {
		return s, errors.New("want a -duration of whole seconds, at least 10s, a -scale of at least 1, and -rounds of at least 1")
	}
	return s, nil
}

func play(ctx context.Context, args []string) error {
	s, err := parse(args)
	if err != nil {
		return err
	}
	if s.spin {
		spin(ctx)
		return nil
	}
	l, err := s.surge(calm / s.scale)
	if err != nil {
		return err
	}
	if s.write { // fail before the benchmark, which takes long
		if err := s.writable(); err != nil {
			return err
		}
	}
	defer cluster.RemoveBinary()
	bin, err := cluster.Binary()
	if err != nil {
		return err
	}
	rep := report{Machine: describe(), Command: command(args), Setup: s.setup()}
	fmt.Printf("%s\n\n%s", rep.Setup, heading)
	for range s.rounds {
		for _, g := range s.capacities {
			if err := s.compare(ctx, bin, l, g, &rep.Runs); err != nil {
				return err
			}
		}
	}
	fmt.Printf("\n%s%s", besideHeading, heading)
	err = besideNeighbour(ctx, func() error { return s.compare(ctx, bin, l, s.capacities[0], &rep.Beside) })
	if err != nil {
		return err
	}
	fmt.Printf("\n%s", fullRateHeading)
	for _, kind := range []string{static, adaptive} {
		r, err := s.atFullRate(ctx, bin, kind)
		if err != nil {
			return fmt.Errorf("%s at the full rates: %w", kind, err)
		}
		fmt.Println(r.row())
		rep.FullRates = append(rep.FullRates, r)
	}
	if s.write {
		return s.publish(rep)
	}
	return nil
}

// compare runs both limiters at a capacity, and adds their outcomes to a list.
func (s *settings) compare(ctx context.Context, bin string, l *replay.Load, capacity float64, runs *[]*outcome) error {
	for _, kind := range []string{static, adaptive} {
		o, err := s.again(ctx, bin, l, kind, capacity)
		if err != nil {
			return fmt.Errorf("%s at %g: %w", kind, capacity, err)
		}
		o.Early = deniedBelow(o.Seconds, spareShare*capacity/s.scale)
		fmt.Println(o.row())
		*runs = append(*runs, o)
	}
	return nil
}

// surge returns a load that triples from a rate, and returns to it.
func (s *settings) surge(rate float64) (*replay.Load, error) {
	return replay.World{Name: "surge", Rate: rate, Seconds: int(s.duration / time.Second), Few: s.few, Seed: s.seed}.Generate()
}

func (s *settings) setup() string {
	carried := "each agent triples"
	if s.few {
		carried = "ten agents carry the surge"
	}
	return fmt.Sprintf("10 k to 30 k requests/s and back in %g s, %s, all rates divided by %g; wrk (open loop, from a schedule), gateway, clawd and downstream on %d cores; "+
		"one queue, %d ms of service, %d ms may wait.", s.duration.Seconds(), carried, s.scale, runtime.NumCPU(), serviceTime.Milliseconds(), s.delay.Milliseconds())
}

// again retries a run once, so that one failed start does not waste the other runs.
func (s *settings) again(ctx context.Context, bin string, l *replay.Load, kind string, capacity float64) (*outcome, error) {
	o, err := s.one(ctx, bin, l, kind, capacity)
	if err == nil || ctx.Err() != nil {
		return o, err
	}
	fmt.Fprintf(os.Stderr, "surge: %s at %g: %v; once more\n", kind, capacity, err)
	return s.one(ctx, bin, l, kind, capacity)
}

// one starts a clawd of its own with the policies of a kind and drives it.
func (s *settings) one(ctx context.Context, bin string, l *replay.Load, kind string, capacity float64) (_ *outcome, err error) {
	n, err := s.startNode(ctx, bin, l, kind, capacity/s.scale)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, n.remove()) }()
	tr := http.DefaultTransport.(*http.Transport).Clone()
	tr.MaxIdleConns, tr.MaxIdleConnsPerHost = 0, 4096
	hc := &http.Client{Transport: tr}
	defer tr.CloseIdleConnections()
	cl, err := client.New(n.Client.BaseURL(), client.Options{HTTPClient: hc, MaxRetries: -1})
	if err != nil {
		return nil, err
	}
	down, err := newDownstream(capacity/s.scale, s.delay)
	if err != nil {
		return nil, err
	}
	defer down.close()
	gen, err := newGenerator(n.dir, l)
	if err != nil {
		return nil, err
	}
	g, err := newGateway(cl, hc, down.url, time.Now().Add(lead), len(l.Seconds))
	if err != nil {
		return nil, err
	}
	defer g.close()
	o := &outcome{Kind: kind, Capacity: capacity}
	return o, drive(ctx, o, n.Node, g, gen, down)
}

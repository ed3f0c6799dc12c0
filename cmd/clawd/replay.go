package main

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/internal/cli/progress"
	"github.com/openclaw/clawd/internal/cli/replay"
	"github.com/openclaw/clawd/internal/format/literal"
)

// replayFlags are the flags of replay.
type replayFlags struct {
	source    replay.Source
	world     replay.World
	options   replay.Options
	brownouts []string
	slowdowns []string
	hiccups   string
	deal      int
	json      bool
	input     inputFlags
	trial     trialFlags
}

func (c *cli) replayCommand() *cobra.Command {
	var f replayFlags
	cmd := c.withOutput(&cobra.Command{
		Use:   "replay",
		Short: "Show what a limit would have done to recorded requests",
		Long: `Replay recorded requests in virtual time, with the limiter of a node. The command
needs no node. --trace is an access log of Apache, nginx, Envoy or a load balancer,
an export of a model gateway, or any CSV or JSON Lines file with a column of times.
The command says how it understood the columns.

With a limit, the result shows which agents would have been denied how often and
when, and the smallest capacity that would have denied nothing:

  clawd replay --trace access.log --policy 10/1s,capacity=100
  clawd replay --trace access.log --policies policies.yaml --plot requests.svg

With --pool-capacity, the command simulates a pool of agents and a downstream. The
result shows how many requests a refill policy would have throttled, their latency,
and how often the downstream would have been overloaded:

  clawd replay --trace requests.csv.gz --pool-capacity 120
  clawd replay --world surge --pool-capacity 28000 --max-queue-delay 50ms --policy static`,
		Example: `  gzip -dc access.log.*.gz | clawd replay --trace - --policy 1000/1h
  clawd replay --trace requests.csv.gz --pool-capacity 120 --nodes 5 --json
  clawd replay --world steady --pool-capacity 16000 --max-queue-delay 50ms --brownout 100:160:0.4`,
		RunE: func(*cobra.Command, []string) error { return c.replay(&f) },
	})
	f.define(cmd)
	return cmd
}

func (f *replayFlags) define(cmd *cobra.Command) {
	s := cmd.Flags()
	s.SortFlags = false
	s.StringVar(&f.source.File, "trace", "", "file with recorded requests, or - for standard input")
	s.StringVar(&f.source.Format, "format", "", "format of the trace (default: detected): "+strings.Join(replay.Formats, ", "))
	f.input.define(s, "time, agent, tokens, money")
	s.StringVar(&f.world.Name, "world", "", "generated requests instead of a trace: "+strings.Join(replay.Worlds(), ", "))
	s.Float64Var(&f.options.Capacity, "pool-capacity", 0, "capacity of the downstream, in requests per second")
	s.Float64Var(&f.options.Believed, "believed-capacity", 0, "capacity that the limiter assumes (default: --pool-capacity)")
	s.DurationVar(&f.options.MaxDelay, "max-queue-delay", 500*time.Millisecond, "maximum time that requests wait in the downstream")
	s.StringVar(&f.options.Policy, "policy", "",
		"limit to try, such as 10/1s,capacity=100; for a pool, the refill policy: "+strings.Join(replay.Policies, ", ")+` (default "adaptive")`)
	f.trial.define(s)
	s.IntVar(&f.options.Nodes, "nodes", 1, "number of nodes")
	s.DurationVar(&f.options.MergeInterval, "merge-interval", time.Second, "interval at which nodes exchange their state")
	s.StringVar(&f.options.Placement, "placement", replay.Sticky,
		"sticky: an agent always uses the same node; spread: each request uses a random node")
	s.StringVar(&f.options.Parts, "parts", replay.PartsForecast, "how nodes divide the capacity: forecast or equal")
	s.DurationVar(&f.options.RoundTrip, "round-trip", replay.DefaultRoundTrip,
		"mean time in which a node answers another one that asks for tokens")
	s.BoolVar(&f.options.NoTransfers, "no-transfers", false, "nodes do not ask each other for tokens of the pool")
	s.StringArrayVar(&f.brownouts, "brownout", nil, "multiply the capacity by FACTOR between two seconds: FROM:TO:FACTOR; can be repeated")
	s.StringArrayVar(&f.slowdowns, "slowdown", nil, "delay requests between two seconds, whatever the load: FROM:TO:DURATION; can be repeated")
	s.StringVar(&f.hiccups, "hiccups", "", "delay requests in a fraction of the seconds: SHARE:MEAN, such as 0.05:500ms")
	s.Float64Var(&f.options.Failures, "failures", 0, "fraction of requests that fail, whatever the load")
	s.BoolVar(&f.options.NoFeedback, "no-feedback", false, "do not report latency and errors to the limiter")
	s.StringVar(&f.options.Fault, "model-fault", "", "break the forecasts after a quarter of the time: "+strings.Join(replay.Faults(), ", "))
	s.Float64Var(&f.options.StaticThrottle, "static-throttle", 0.042, "throttle rate for which the policy static is tuned")
	s.Float64Var(&f.world.Rate, "rate", 10_000, "base rate of a world, in requests per second")
	s.IntVar(&f.source.Seconds, "seconds", 0, "number of seconds to replay (default: the whole trace; 300 of a world)")
	s.IntVar(&f.world.Agents, "agents", 50, "number of agents of a world")
	s.BoolVar(&f.world.Few, "few", false, "only ten agents cause the surge of a world")
	s.IntVar(&f.deal, "deal", 0, "distribute the requests of a trace randomly over this number of agents")
	s.Float64Var(&f.source.Scale, "scale", 1, "factor for the rates of a servegen trace")
	s.Uint64Var(&f.options.Seed, "seed", 0, "random seed for placement, generated requests and faults")
	s.BoolVar(&f.json, "json", false, "print one JSON object, same as -o json")
}

func (c *cli) replay(f *replayFlags) error {
	if f.triesLimits() {
		return c.tryLimits(f)
	}
	load, err := c.replayLoad(f)
	if err != nil {
		return err
	}
	if f.options.Brownouts, err = parseBrownouts(f.brownouts); err != nil {
		return usageError{err}
	}
	if f.options.Slowdowns, err = parseSlowdowns(f.slowdowns); err != nil {
		return usageError{err}
	}
	if f.options.Hiccups, err = parseHiccups(f.hiccups); err != nil {
		return usageError{err}
	}
	if f.options.Capacity == 0 {
		return withHint(usagef("--pool-capacity is missing, or a limit such as --policy 10/1s,capacity=100"),
			"the trace has %.4g requests per second on average, and at most %.4g in 97 %% of the seconds", load.Mean(), load.Quantile(0.97))
	}
	line := progress.New(c.stderr)
	f.options.Progress = line.Show
	r, err := replay.Run(load, f.options)
	line.Clear()
	if err != nil {
		return replayError(err)
	}
	if f.json || c.format == formatJSON {
		return c.showJSON(r)
	}
	best := f.options
	best.Policy, best.Progress = replay.Ideal, nil
	ideal, err := replay.Run(load, best)
	if err != nil {
		return replayError(err)
	}
	if f.options.Policy == "" {
		f.options.Policy = replay.Adaptive
	}
	return c.showTable(replayTable(&f.options, r, ideal))
}

// replayLoad returns the requests per second of a trace or a world.
func (c *cli) replayLoad(f *replayFlags) (*replay.Load, error) {
	switch {
	case (f.source.File == "") == (f.world.Name == ""):
		return nil, usagef("pass either --trace or --world")
	case f.deal < 0 || f.deal > 10_000:
		return nil, usagef("--deal must be between 0 and 10000")
	case f.world.Name != "":
		f.world.Seed, f.world.Seconds = f.options.Seed, f.source.Seconds
		load, err := f.world.Generate()
		return load, replayError(err)
	}
	recording, err := c.readTrace(f)
	if err != nil {
		return nil, err
	}
	load, err := replay.FromRecording(recording)
	if err != nil {
		return nil, replayError(err)
	}
	load.Shorten(f.source.Seconds)
	if f.deal > 0 {
		load = load.ByChance(f.deal, f.options.Seed)
	}
	if !f.json && c.format != formatJSON || recording.Input.Skipped > 0 {
		describeInput(c.stderr, recording.Name, &recording.Input)
	}
	return load, nil
}

func replayError(err error) error {
	if errors.Is(err, replay.ErrOptions) {
		return usageError{err}
	}
	return err
}

func parseBrownouts(list []string) (all []replay.Brownout, err error) {
	for _, s := range list {
		parts := append(strings.SplitN(s, ":", 3), "", "") // a missing part is an invalid number
		var b replay.Brownout
		var errs [3]error
		b.From, errs[0] = parseSeconds(parts[0])
		b.To, errs[1] = parseSeconds(parts[1])
		b.Factor, errs[2] = parseNumber(parts[2])
		if errors.Join(errs[:]...) != nil {
			return nil, fmt.Errorf("--brownout is %q, want FROM:TO:FACTOR like 100:160:0.4", s)
		}
		all = append(all, b)
	}
	return all, nil
}

func parseSlowdowns(list []string) (all []replay.Slowdown, err error) {
	for _, s := range list {
		parts := append(strings.SplitN(s, ":", 3), "", "") // a missing part is an invalid number
		var d replay.Slowdown
		var errs [3]error
		d.From, errs[0] = parseSeconds(parts[0])
		d.To, errs[1] = parseSeconds(parts[1])
		d.More, errs[2] = literal.Duration(parts[2])
		if errors.Join(errs[:]...) != nil {
			return nil, fmt.Errorf("--slowdown is %q, want FROM:TO:DURATION like 100:200:300ms", s)
		}
		all = append(all, d)
	}
	return all, nil
}

func parseHiccups(s string) (h replay.Hiccups, err error) {
	if s == "" {
		return h, nil
	}
	share, mean, found := strings.Cut(s, ":")
	var errs [2]error
	h.Share, errs[0] = parseNumber(share)
	h.Mean, errs[1] = literal.Duration(mean)
	if !found || errors.Join(errs[:]...) != nil {
		return h, fmt.Errorf("--hiccups is %q, want SHARE:MEAN like 0.05:500ms", s)
	}
	return h, nil
}

func replayTable(o *replay.Options, r, ideal replay.Result) *table {
	t := newTable("", o.Policy, replay.Ideal)
	row := func(name string, show func(r *replay.Result) string) {
		t.add(text(name), num(show(&r)), num(show(&ideal)))
	}
	row("offered", func(r *replay.Result) string { return itoa(r.Offered) })
	row("admitted", func(r *replay.Result) string { return itoa(r.Admitted) })
	row("throttled", func(r *replay.Result) string { return itoa(r.Throttled) })
	row("throttle rate", func(r *replay.Result) string { return percent(r.ThrottleRate) })
	row("gap to the ideal", func(r *replay.Result) string { return percent(r.ThrottleRate - ideal.ThrottleRate) })
	row("average latency", func(r *replay.Result) string { return fmt.Sprintf("%.1f ms", r.Mean) })
	row("p99 latency", func(r *replay.Result) string { return fmt.Sprintf("%.0f ms", r.P99) })
	row("overload, of time", func(r *replay.Result) string { return percent(r.OverloadShare) })
	row("refused downstream", func(r *replay.Result) string { return percent(r.Errors) })
	row("throttled within share", func(r *replay.Result) string { return percent(r.ProtectedThrottledRate) })
	t.add(text("forecast rRMSE, 1 s"), num(fmt.Sprintf("%.3f", r.ForecastRRMSE1s)), num(""))
	t.add(text("forecast rRMSE, 30 s"), num(fmt.Sprintf("%.3f", r.ForecastRRMSE30s)), num(""))
	t.add(text("P95 coverage"), num(percent(r.P95Coverage)), num(""))
	return t
}

func percent(x float64) string { return fmt.Sprintf("%.2f %%", 100*x) }

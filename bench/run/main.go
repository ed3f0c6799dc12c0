// Command run measures clawd and updates the tables and plots of bench/README.md.
//
// Each part starts its own servers as processes, sends real requests, and rejects a round whose responses were not real.
// Servers that are compared take turns in each round, so that a slow minute of the machine affects all of them. A round is
// dropped if other processes used much of the machine.
//
// Run it from the root of the repository, after make build: make bench.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/openclaw/clawd/bench/goal"
)

// part is one benchmark.
type part struct {
	name    string
	about   string
	run     func(context.Context, *bench) (section, error)
	apart   bool   // runs only if -only names it, or -write needs it
	page    string // that contains its table, if not the page of the others
	printed bool   // its table is only printed
}

// sustainedPage has the parts whose loads last for minutes.
const sustainedPage = "bench/sustained.md"

// parts are in the order of the page.
var parts = []part{
	{name: "callers", about: "the CPU time of the calling process beside the usual limiters on Redis", run: callerCosts},
	{name: "consume", about: "one call at a time: clawd beside other servers", run: consume},
	{name: "metered", about: "a reservation and its priced settlement beside Redis, and beside the binary that -before names", run: metered},
	{name: "denials", about: "429 beside 200", run: denials},
	{name: "kinds", about: "four limits and adaptive rates beside a plain call", run: callKinds},
	{name: "windows", about: "a sliding window beside a token bucket, and beside the moving window of limits in Redis", run: slidingWindows, printed: true},
	{name: "batch", about: "1000 checks a request", run: batch},
	{name: "check", about: "the check endpoint beside a service with Redis", run: checkEndpoint},
	{name: "redis", about: "CL.THROTTLE for clients of Redis beside a script in Redis", run: redisClients},
	{name: "scripts", about: "the script of rate-limiter-flexible in clawd and in Redis", run: redisScripts},
	{name: "store", about: "the key-value store beside Redis and a consume call", run: keyValueStore},
	{name: "etcd", about: "the key-value store on three nodes beside etcd", run: replicatedStore},
	{name: "sidecar", about: "calls of a model through the sidecar beside a plain reverse proxy", run: sidecarCost},
	{name: "openloop", about: "latency at a constant rate, with three nodes syncing", run: openLoop},
	{name: "usage", about: "usage events rated at a constant rate, alone and in batches", run: usageEvents},
	{name: "crash", about: "what a kill -9 under load forgets", run: crash},
	{name: "agents", about: "a million agents: memory, speed, restart", run: agents},
	{name: "sync", about: "bytes and delay of replication", run: syncCost},
	{name: "growth", about: "the cost of a decision, a row and a message by the size of the cluster", run: growth},
	{name: "capacity", about: "servers with the resources of a t3.medium (root, cgroup v1)", run: capacity, apart: true, page: "bench/README.md"},
	{name: "neighbour", about: "a tenant at fifty times its quota beside a quiet one", run: neighbour, apart: true, page: "test/abuse/README.md"},
	{name: "versions", about: "each kind of call beside the binary that -before names", run: versions, apart: true, printed: true},
	{name: "clusters", about: "three nodes beside three of the binary that -before names", run: clusterVersions, apart: true, printed: true},
	{name: "accuracy", about: "small and large limits beside Gubernator and Redis (root)", run: accuracy, apart: true},
	{name: "million", about: "one node with a million agents at a constant rate, beside Redis", run: millionOnOneNode, page: sustainedPage},
	{name: "million3", about: "three nodes with a million agents at a constant rate, beside Redis with two replicas", run: millionOnThreeNodes, page: sustainedPage},
	{name: "soak", about: "steady load for long: what grows", run: soak, apart: true, page: sustainedPage},
}

type options struct {
	only        []string
	rounds      int
	duration    time.Duration
	connections int
	agents      int
	many        int    // agents of the part of that name
	serve       string // further flags of clawd serve
	clawd       string
	before      string
	soak        time.Duration
	write       bool
	goals       bool
	page        string
	readme      string
	results     string
	plots       string
	method      string // the flags that change the measurement, each after a space
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	opts, err := parse(args, stderr)
	if err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return 0
		}
		return 2
	}
	done, err := measure(ctx, opts, stdout, stderr)
	if opts.write && ctx.Err() == nil {
		err = errors.Join(err, publish(opts, done, stderr)) // also the parts that were measured before an error
	}
	if err != nil {
		fmt.Fprintln(stderr, "bench:", err)
		return 1
	}
	return 0
}

// measure runs the selected parts and prints each when it is done.
func measure(ctx context.Context, o options, stdout, stderr io.Writer) (done []section, err error) {
	b, err := newBench(ctx, o, stderr)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, b.close()) }()
	var failed error
	for _, p := range parts {
		if !o.selects(p) {
			continue
		}
		b.say("%s: %s", p.name, p.about)
		began, machine := time.Now(), describeMachine() // before the part makes it busy
		s, err := p.run(ctx, b)
		if err = errors.Join(err, b.stopAll()); err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", p.name, err))
			if ctx.Err() != nil {
				return done, failed
			}
			b.say("%s failed, going on: %v", p.name, err)
			continue
		}
		s.Name, s.Machine, s.Took = p.name, machine, time.Since(began).Round(time.Second).String()
		s.Flags = o.method + s.Flags
		done = append(done, s)
		fmt.Fprintf(stdout, "## %s\n\n%s\n\n", p.name, s.markdown())
		if o.goals {
			fmt.Fprint(stdout, goal.Table(s.Goals))
			failed = errors.Join(failed, goal.Check(s.Goals))
		}
	}
	return done, failed
}

// selects reports whether a part runs. One run with -write measures all that is published.
func (o options) selects(p part) bool {
	switch {
	case len(o.only) > 0:
		return slices.Contains(o.only, p.name)
	case o.write:
		return !p.printed
	}
	return !p.apart
}

func partNames() (names []string) {
	for _, p := range parts {
		names = append(names, p.name)
	}
	return names
}

func parse(args []string, stderr io.Writer) (options, error) {
	var o options
	flags := flag.NewFlagSet("bench/run", flag.ContinueOnError)
	flags.SetOutput(stderr)
	names := partNames()
	only := flags.String("only", "", "measure only these parts, a `list` of: "+strings.Join(names, ", "))
	flags.IntVar(&o.rounds, "rounds", 7, "rounds; every round loads each server once")
	flags.DurationVar(&o.duration, "duration", 3*time.Second, "length of one load, whole seconds")
	flags.IntVar(&o.connections, "connections", 64, "open connections of wrk")
	flags.IntVar(&o.agents, "agents", 10_000, "agents the calls are spread over")
	flags.IntVar(&o.many, "many", million, "agents of -only agents; its goals are those of a million")
	flags.StringVar(&o.serve, "serve", "", "further `flags` of clawd serve")
	flags.StringVar(&o.clawd, "clawd", "bin/clawd", "the clawd `binary`")
	flags.StringVar(&o.before, "before", "", "the `binary` that the parts versions, clusters, metered, store and usage compare with")
	flags.DurationVar(&o.soak, "soak", 30*time.Minute, "length of -only soak")
	flags.BoolVar(&o.goals, "goals", false, "print the project's bounds and aims, and fail if a bound is broken")
	flags.BoolVar(&o.write, "write", false, "update the page, its plots and the results file")
	flags.StringVar(&o.page, "page", "bench/README.md", "`page` that holds the tables")
	flags.StringVar(&o.readme, "readme", "README.md", "`page` that has the most important ratios")
	flags.StringVar(&o.plots, "plots", "docs/plots", "`directory` of the plots")
	flags.StringVar(&o.results, "results", "bench/results.json", "`file` that remembers the parts of earlier runs")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	flags.Visit(func(f *flag.Flag) {
		if slices.Contains([]string{"rounds", "duration", "connections", "agents", "many", "soak"}, f.Name) {
			o.method += fmt.Sprintf(" -%s %s", f.Name, f.Value)
		}
	})
	if *only != "" {
		o.only = strings.Split(*only, ",")
	}
	if err := o.validate(names, flags.Args()); err != nil {
		fmt.Fprintln(stderr, "bench:", err)
		return o, err
	}
	var err error
	o.clawd, err = filepath.Abs(o.clawd) // Some parts start it in another directory.
	return o, err
}

func (o options) validate(names, rest []string) error {
	for _, name := range o.only {
		if !slices.Contains(names, name) {
			return fmt.Errorf("-only %s: the parts are %s", name, strings.Join(names, ", "))
		}
	}
	switch {
	case slices.Contains(o.only, "versions") && o.before == "":
		return errors.New("-only versions compares with the binary of -before: name it")
	case o.before != "" && o.write:
		return errors.New("the page has only the figures of the current binary: omit -before or -write")
	case len(rest) > 0:
		return fmt.Errorf("unexpected argument %q", rest[0])
	case o.rounds < 1, o.agents < 1000, o.many < 1000, o.connections < 1:
		return errors.New("-rounds and -connections are at least 1, -agents and -many at least 1000")
	case o.soak < 10*time.Second:
		return errors.New("-soak is at least 10s")
	case o.duration < time.Second || o.duration%time.Second != 0:
		return errors.New("-duration is a whole number of seconds: wrk knows no other")
	}
	return nil
}

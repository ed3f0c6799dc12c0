// Command overload compares ways to protect an API on PostgreSQL; bench/overload.md has the method.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/marked"
)

type benchmark struct {
	clawd, page, only string
	length            time.Duration
	seed              uint64
	db                postgres
	results           results
}

func main() {
	b := benchmark{results: make(results)}
	flag.StringVar(&b.clawd, "clawd", "bin/clawd", "`path` of clawd")
	flag.StringVar(&b.db.control, "pg-ctl", "pg_ctl", "absolute `path` of pg_ctl")
	flag.StringVar(&b.page, "write", "", "`page` whose tables to replace")
	flag.DurationVar(&b.length, "measure", 2*time.Minute, "length of the measurement in each scene")
	flag.Uint64Var(&b.seed, "seed", 1, "seed of the calls")
	flag.StringVar(&b.only, "only", "", "measure only the scenes whose name contains this `text`")
	slotsOnly := flag.Bool("slots-only", false, "measure only the candidates that the goals need, which suits a busy machine")
	flag.Parse()
	if *slotsOnly {
		candidates = slices.DeleteFunc(candidates, func(c candidate) bool {
			return c.name != fixedSlots && c.name != fairQueue && c.name != learningQueue
		})
	}
	if err := b.run(); err != nil {
		fmt.Fprintln(os.Stderr, "overload:", err)
		os.Exit(1)
	}
}

func (b *benchmark) run() (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	defer func() { err = errors.Join(err, b.db.stop()) }()
	if err := b.db.start(ctx); err != nil {
		return err
	}
	var version string
	if err := b.db.QueryRowContext(ctx, "SELECT split_part(version(), ' ', 2)").Scan(&version); err != nil {
		return err
	}
	chosen := slices.DeleteFunc(slices.Clone(scenes), func(s scene) bool { return !strings.Contains(s.name, b.only) })
	if len(chosen) == 0 {
		return fmt.Errorf("-only: no name of a scene contains %q; an example is %q", b.only, scenes[0].name)
	}
	for _, s := range chosen {
		if err := b.measure(ctx, &s); err != nil {
			return err
		}
		fmt.Fprintln(os.Stderr, b.results.table([]scene{s}))
	}
	goals := b.results.goals(chosen)
	text := fmt.Sprintf("%s\n%s\nEach cell covers %.0f s with seed %d, on PostgreSQL %s and %d processors (%s/%s).\n",
		b.results.table(chosen), goal.Table(goals), b.length.Seconds(), b.seed, version, runtime.NumCPU(), runtime.GOOS, runtime.GOARCH)
	fmt.Print(text)
	if b.page != "" {
		err = marked.Rewrite(b.page, "overload", text)
	}
	return errors.Join(err, goal.Check(goals))
}

// measure runs all trials of a scene side by side, so that a busy machine disturbs all alike.
func (b *benchmark) measure(ctx context.Context, s *scene) (err error) {
	var one, three cluster
	defer func() { err = errors.Join(err, one.stop(ctx), three.stop(ctx)) }()
	if err := errors.Join(one.start(ctx, b.clawd, 1), three.start(ctx, b.clawd, 3)); err != nil {
		return err
	}
	var trials []*trial
	for _, nodes := range [][]*client.Client{one.clients, three.clients} {
		for i, c := range candidates {
			t := &trial{name: fmt.Sprint("api", i), scene: s, candidate: &c, nodes: nodes}
			if err := t.configure(ctx, nodes[0]); err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
			trials = append(trials, t)
			b.results[cell{s.name, c.name, len(nodes)}] = t
		}
	}
	calls := s.calls(b.seed, b.length)
	failures := make([]error, len(trials))
	var running sync.WaitGroup
	for i, t := range trials {
		running.Go(func() { failures[i] = t.run(ctx, b.db.DB, calls) })
	}
	running.Wait()
	return errors.Join(append(failures, ctx.Err())...)
}

// Command run runs the cluster simulator with new seeds, or explains the schedule of one seed. It exits with 1 if an invariant
// was violated or a rare event never happened, and with 2 for invalid flags.
package main

import (
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"runtime/pprof"
	"time"
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

// options are the flags.
type options struct {
	seed      uint64
	from      uint64
	count     uint64
	duration  time.Duration
	workers   int
	stop      int
	plan      string
	commit    string
	noShrink  bool
	strict    bool
	profileTo string
}

func run(args []string, out, errs io.Writer) int {
	o, err := parse(args, errs)
	if err != nil {
		return 2
	}
	debug.SetGCPercent(1000) // almost all memory is garbage
	if o.profileTo != "" {
		stop, err := profile(o.profileTo)
		if err != nil {
			_, _ = fmt.Fprintln(errs, err)
			return 1
		}
		defer stop()
	}
	if o.seed != 0 && o.strict {
		return replayStrict(o.seed, out)
	}
	if o.seed != 0 {
		return replay(o, out, errs)
	}
	return explore(o, out)
}

func parse(args []string, errs io.Writer) (options, error) {
	var o options
	f := flag.NewFlagSet("sim", flag.ContinueOnError)
	f.SetOutput(errs)
	f.Uint64Var(&o.seed, "seed", 0, "run only this seed and explain its schedule")
	f.Uint64Var(&o.from, "from", 0, "first seed; 0 selects a random one")
	f.Uint64Var(&o.count, "n", 0, "number of schedules; 0 runs for -duration")
	f.DurationVar(&o.duration, "duration", time.Minute, "duration of a run with new seeds")
	f.IntVar(&o.workers, "workers", 1, "number of concurrent schedules")
	f.IntVar(&o.stop, "stop", 3, "stop after this number of violations")
	f.StringVar(&o.plan, "plan", "", "write the minimised plan of a violation to this file, for testdata/regressions")
	f.StringVar(&o.commit, "commit", "", "version under test, printed with a violation, because a seed means a different schedule in another version")
	f.BoolVar(&o.noShrink, "no-shrink", false, "only print the seeds that violate an invariant")
	f.BoolVar(&o.strict, "strict", false, "run only schedules of strict limits")
	f.StringVar(&o.profileTo, "cpuprofile", "", "write a CPU profile to this file")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	bad := ""
	switch {
	case f.NArg() > 0:
		bad = fmt.Sprintf("unexpected argument %q", f.Arg(0))
	case o.workers < 1 || o.workers > 256:
		bad = "-workers must be 1 to 256"
	case o.stop < 1:
		bad = "-stop must be at least 1"
	case o.duration <= 0:
		bad = "-duration must be positive"
	}
	if bad != "" {
		_, _ = fmt.Fprintln(errs, "sim:", bad)
		return o, fmt.Errorf("sim: %s", bad)
	}
	if o.from == 0 {
		o.from = 1 + rand.Uint64N(1_000_000_000)
	}
	return o, nil
}

func profile(file string) (stop func(), err error) {
	f, err := os.Create(file)
	if err != nil {
		return nil, err
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		_ = f.Close()
		return nil, err
	}
	return func() {
		pprof.StopCPUProfile()
		_ = f.Close()
	}, nil
}

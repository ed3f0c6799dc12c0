// Command run is the mutation gate: it plants every bug of package mutant and requires each to be caught. It prints a
// table, and exits with 1 when a bug escaped or when the same schedules fail without any.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"syscall"

	"github.com/openclaw/clawd/test/mutant"
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

// options of the gate.
type options struct {
	only    *regexp.Regexp
	from    uint64
	workers int
	detail  bool
}

func run(args []string, stdout, stderr io.Writer) int {
	o, err := parse(args, stderr)
	if err != nil {
		return 2 // it was told
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := gate(ctx, stdout, stderr, &o); err != nil {
		fmt.Fprintf(stderr, "mutants: %v\n", err)
		return 1
	}
	return 0
}

func parse(args []string, stderr io.Writer) (o options, err error) {
	flags := flag.NewFlagSet("mutants", flag.ContinueOnError)
	flags.SetOutput(stderr)
	only := flags.String("only", "", "plant only the bugs whose name matches this regular expression")
	flags.Uint64Var(&o.from, "from", 0, "first seed, instead of the known ones: a bug should be caught from anywhere")
	flags.IntVar(&o.workers, "workers", runtime.NumCPU(), "hunts at a time")
	flags.BoolVar(&o.detail, "detail", false, "tell what each violation says")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	if o.only, err = regexp.Compile(*only); err != nil || o.workers < 1 || flags.NArg() > 0 {
		fmt.Fprintln(stderr, "mutants: -only wants a regular expression, -workers at least 1, and there are no arguments")
		return o, errUsage
	}
	return o, nil
}

var errUsage = errors.New("the command line makes no sense")

func gate(ctx context.Context, stdout, stderr io.Writer, o *options) error {
	root, err := mutant.Root(ctx)
	if err != nil {
		return err
	}
	pick := func(m *mutant.Mutant) bool { return o.only.MatchString(m.Name) }
	bins, err := mutant.Build(ctx, root, pick)
	if err != nil {
		return err
	}
	defer bins.Remove()
	bins.From = o.from
	outcomes := bins.HuntAll(ctx, o.workers, pick, func(out *mutant.Outcome) {
		tell(stderr, out, o.detail)
	})
	clean := bins.Control(ctx, outcomes)
	mutant.Table(stdout, outcomes)
	caught := 0
	for i := range outcomes {
		if outcomes[i].Caught() {
			caught++
		}
	}
	fmt.Fprintf(stdout, "mutants: %d planted, %d caught\n", len(outcomes), caught)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case clean != nil:
		return clean
	case caught < len(outcomes):
		return fmt.Errorf("%d planted bugs escaped", len(outcomes)-caught)
	}
	return nil
}

// tell reports one hunt as it ends.
func tell(stderr io.Writer, o *mutant.Outcome, detail bool) {
	switch r := &o.Report; {
	case o.Err != nil:
		fmt.Fprintf(stderr, "mutants: %s: %v\n", o.Mutant.Name, o.Err)
	case o.Caught():
		fmt.Fprintf(stderr, "mutants: %s: caught by %s at seed %d\n", o.Mutant.Name, r.Caught.Invariant, r.Caught.Seed)
		if detail {
			fmt.Fprintf(stderr, "    %s\n", r.Caught.Detail)
		}
	default:
		fmt.Fprintf(stderr, "mutants: %s: ESCAPED %d schedules\n", o.Mutant.Name, r.Ran)
	}
	if detail {
		for _, s := range o.Report.Stray {
			fmt.Fprintf(stderr, "    seed %d broke %s, which is not its doing: %s\n", s.Seed, s.Invariant, s.Detail)
		}
	}
}

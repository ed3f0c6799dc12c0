// Command aged measures a node whose store has two days of calls and 400 days of bills. It needs Linux.
// README.md has the method and the results.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

var (
	mainWorkload = workload{customers: 20_000, perSecond: 500, days: 400}
	// wideWorkload is never reduced by the scale, so it has only the sums of a few days.
	wideWorkload = workload{customers: 200_000, perSecond: 50, days: 7, withoutCalls: true}
)

// bench is one run of the program.
type bench struct {
	clawd, dir     string
	scale, seconds int
	out            io.Writer
}

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "aged:", err)
		os.Exit(1)
	}
}

func run() (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	b := &bench{out: os.Stdout}
	flag.StringVar(&b.clawd, "clawd", "bin/clawd", "the binary")
	flag.StringVar(&b.dir, "keep", "", "directory that keeps the stores for further runs in the same hour")
	flag.IntVar(&b.scale, "scale", 100, "divisor of the customers, the calls and the cache")
	flag.IntVar(&b.seconds, "seconds", 120, "duration of the calls")
	only := flag.String("only", "disk,calls,jobs,peer,customers", "the parts to run")
	flag.Parse()
	if b.scale < 1 || b.scale > 1000 || b.seconds < 2 {
		return errors.New("-scale must be 1 to 1000, and -seconds at least 2")
	}
	if b.clawd, err = filepath.Abs(b.clawd); err != nil {
		return err
	}
	if b.dir == "" {
		if b.dir, err = os.MkdirTemp("", "clawd-aged-"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(b.dir)) }()
	}
	for part := range strings.SplitSeq(*only, ",") {
		if err := b.runPart(ctx, part); err != nil {
			return fmt.Errorf("%s: %w", part, err)
		}
	}
	return nil
}

func (b *bench) runPart(ctx context.Context, name string) error {
	switch name {
	case "disk":
		return b.compareDisks(ctx)
	case "calls":
		return b.compareCalls(ctx)
	case "jobs":
		return b.compareJobs(ctx, mainWorkload.reduced(b.scale))
	case "peer":
		return b.measurePeer(ctx)
	case "customers":
		return b.compareJobs(ctx, wideWorkload)
	}
	return errors.New("no such part")
}

// store is a data directory that writeStore has completed.
type store struct {
	dir   string
	Bytes uint64
}

// store returns the store of a workload, and writes it unless it was kept.
func (b *bench) store(ctx context.Context, load workload) (s store, err error) {
	s.dir = filepath.Join(b.dir, fmt.Sprintf("%d-%g-%d", load.customers, load.perSecond, load.days))
	if note, err := os.ReadFile(s.dir + ".json"); err == nil {
		err = json.Unmarshal(note, &s)
		return s, err
	}
	if err := os.RemoveAll(s.dir); err != nil {
		return s, err
	}
	fmt.Fprintf(os.Stderr, "writing %d days of %v\n", load.days, load)
	if s.Bytes, err = writeStore(ctx, s.dir, load, time.Now()); err != nil {
		return s, err
	}
	note, err := json.Marshal(s)
	if err != nil {
		return s, err
	}
	return s, os.WriteFile(s.dir+".json", note, 0o600)
}

// head begins a table in Markdown.
func (b *bench) head(names ...string) {
	fmt.Fprintf(b.out, "\n| %s |\n|---|%s\n", strings.Join(names, " | "), strings.Repeat("--:|", len(names)-1))
}

func (b *bench) row(cells ...any) {
	fmt.Fprintf(b.out, strings.Repeat("| %v ", len(cells))+"|\n", cells...)
}

func ratio[T time.Duration | float64](a, b T) string {
	return fmt.Sprintf("%.2f", float64(a)/float64(b))
}

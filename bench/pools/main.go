// Command pools measures a pool in front of the real llama.cpp and Ollama, beside no limit and the
// best static limit. make bench-pools installs the servers, and runs it in a network of its own.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/openclaw/clawd/bench/goal"
)

// bench is one run.
type bench struct {
	clawd, work     string
	programs        map[string]string // by the kind of server
	warmUp, measure time.Duration
	bestLimit       int
	report
}

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "bench-pools:", err)
		os.Exit(1)
	}
}

func run() (err error) {
	b := &bench{report: report{cells: make(map[[2]string]string), plotted: make(map[string][]*trial)}}
	flag.StringVar(&b.clawd, "clawd", "bin/clawd", "the binary")
	llamaProgram := flag.String("llama", "", "llama-server; empty leaves it out")
	ollamaProgram := flag.String("ollama", "", "ollama; empty leaves it out")
	only := flag.String("only", "search,chat,batch,indexer,long,restart,cluster,quota", "the scenes")
	write := flag.Bool("write", false, "update the table and the plot of the manual")
	flag.DurationVar(&b.warmUp, "warm-up", 30*time.Second, "time until the measurement or the event")
	flag.DurationVar(&b.measure, "measure", time.Minute, "measured time of each scene")
	flag.Parse()
	b.programs = map[string]string{llamaCPP: *llamaProgram, ollama: *ollamaProgram}
	chosen := strings.Split(*only, ",")

	if b.clawd, err = filepath.Abs(b.clawd); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if b.work, err = os.MkdirTemp("", "clawd-pools-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(b.work)) }()
	for _, kind := range []string{llamaCPP, ollama} {
		b.bestLimit = usualSlots - 1 // without the search
		for _, scene := range scenes {
			if b.programs[kind] != "" && slices.Contains(chosen, scene.name) {
				err = errors.Join(err, scene.play(b, ctx, kind))
			}
		}
	}
	if slices.Contains(chosen, "quota") {
		err = errors.Join(err, b.quota(ctx))
	}
	fmt.Print("\n", b.table())
	fmt.Print("\n", goal.Table(b.goals))
	if *write && err == nil {
		err = b.publish()
	}
	return errors.Join(err, b.faults, goal.Check(b.goals))
}

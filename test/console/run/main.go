// Command run starts three nodes with sample data and traffic, to look at the console. Ctrl-C stops it and removes its
// data.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/console"
)

func main() {
	agents := flag.Int("agents", 5000, "agents beside the busy ones")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *agents)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "run:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, agents int) (err error) {
	bin, err := cluster.Binary()
	if err != nil {
		return err
	}
	defer cluster.RemoveBinary()
	dir, err := os.MkdirTemp("", "clawd-ui-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	s, err := console.Open(ctx, bin, dir, agents, true)
	if err != nil {
		return err
	}
	for i := range 3 {
		fmt.Println(s.URL(i) + "/ui/")
	}
	s.Play(ctx)
	return s.Close()
}

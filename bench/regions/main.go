// Command regions compares clawd with one central Redis, and with one Redis in each region. All
// run as real processes in three network namespaces, whose packets are delayed and lost. It needs
// root and redis-server, and runs in the root of the repository.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/openclaw/clawd/test/marked"
)

func main() {
	binary := flag.String("clawd", "bin/clawd", "the binary to measure")
	phase := flag.Duration("phase", time.Minute, "duration of each load")
	page := flag.String("write", "", "page whose tables are updated")
	flag.Parse()
	if err := run(context.Background(), *binary, *phase, *page); err != nil {
		fmt.Fprintln(os.Stderr, "regions:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, binary string, phase time.Duration, page string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute+6*phase)
	defer cancel()
	w := new(world)
	defer func() { err = errors.Join(err, w.close()) }()
	if err := w.open(ctx, binary); err != nil {
		return err
	}
	traffic, err := w.measureTraffic(ctx, phase/2)
	if err != nil {
		return err
	}
	comparison, err := w.compare(ctx, phase)
	if err != nil {
		return err
	}
	fmt.Printf("%s\n%s", comparison, traffic)
	if page == "" {
		return nil
	}
	return errors.Join(marked.Rewrite(page, "regions:comparison", comparison), marked.Rewrite(page, "regions:traffic", traffic))
}

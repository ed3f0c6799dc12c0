// Command reach measures the goals of adaptive refill with `clawd replay` and prints each result next to its goal; with
// -write it updates bench/refill.md. It exits with 1 when a goal is missed.
//
//	go run ./bench/reach [-v] [-write] [-clawd bin/clawd]
//
// Each row is computed only from its `clawd replay` commands; -v prints them, so that anybody can repeat them. The tests
// of package replay check the same bounds on smaller inputs.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"strconv"
	"strings"
	"syscall"

	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/internal/cli/replay"
	"github.com/openclaw/clawd/test/marked"
)

// designPage compares a pool with its controls.
const designPage = "docs/internals/pools.md"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "reach:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	write := flag.Bool("write", false, "update the page")
	page := flag.String("page", "bench/refill.md", "`page` that holds the table")
	verbose := flag.Bool("v", false, "print the commands behind each row")
	clawd := flag.String("clawd", "bin/clawd", "the clawd `binary`")
	flag.Parse()
	p := &player{clawd: *clawd, verbose: *verbose, known: map[string]replay.Result{}}
	var table strings.Builder
	table.WriteString("| Scene | Bound | Result |\n|---|---|---|\n")
	var goals []goal.Goal
	for _, r := range rows() {
		measured, met := r.play(func(args string) replay.Result { return p.play(ctx, args) })
		if p.err != nil {
			return p.err
		}
		goals = append(goals, goal.Bound(r.what, r.goal, measured, met))
		line := fmt.Sprintf("| %s | %s | %s |\n", r.what, r.goal, measured)
		fmt.Print(line)
		table.WriteString(line)
	}
	controls := controlTable(func(args string) replay.Result { return p.play(ctx, args) })
	if p.err != nil {
		return p.err
	}
	fmt.Print("\n", controls)
	if *write {
		if err := errors.Join(marked.Rewrite(*page, "reach", table.String()), marked.Rewrite(designPage, "controls", controls)); err != nil {
			return err
		}
	}
	return goal.Check(goals)
}

// player runs each command once and keeps its result.
type player struct {
	clawd   string
	verbose bool
	known   map[string]replay.Result
	err     error // the first
}

func (p *player) play(ctx context.Context, args string) replay.Result {
	if r, ok := p.known[args]; ok || p.err != nil {
		return r
	}
	if p.verbose {
		fmt.Fprintf(os.Stderr, "%s replay %s --json\n", p.clawd, args)
	}
	var r replay.Result
	out, err := p.run(ctx, args+" --json")
	if err == nil {
		err = json.Unmarshal(out, &r)
	}
	if err == nil && strings.Contains(args, "--brownout") { // requests that the downstream rejects appear only in the table
		r.Errors, err = p.refused(ctx, args)
	}
	if err != nil {
		p.err = fmt.Errorf("clawd replay %s: %w", args, err)
		return r
	}
	p.known[args] = r
	return r
}

func (p *player) run(ctx context.Context, args string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, p.clawd, append([]string{"replay"}, strings.Fields(args)...)...)
	cmd.Stderr = os.Stderr
	return cmd.Output()
}

var refusedRow = regexp.MustCompile(`(?m)^refused downstream +([0-9.]+) %`)

func (p *player) refused(ctx context.Context, args string) (float64, error) {
	out, err := p.run(ctx, args)
	if err != nil {
		return 0, err
	}
	return refusedIn(string(out))
}

func refusedIn(table string) (float64, error) {
	found := refusedRow.FindStringSubmatch(table)
	if found == nil {
		return 0, fmt.Errorf("no row of what was refused downstream in\n%s", table)
	}
	percent, err := strconv.ParseFloat(found[1], 64)
	return percent / 100, err
}

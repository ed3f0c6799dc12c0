package main

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"

	"github.com/openclaw/clawd/bench/chart"
	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/test/marked"
)

// report collects the results. A fault or a broken bound fails the run.
type report struct {
	servers []string
	rows    []string
	cells   map[[2]string]string // by server and row
	notes   []string
	goals   []goal.Goal
	faults  error
	plotted map[string][]*trial
}

func (r *report) print(kind, scene string, t *trial) {
	fmt.Printf("%s, %s, %s: %.0f tokens/s, %d calls", kind, scene, t.label, t.perSecond(), t.calls)
	if t.chat {
		fmt.Printf(", first token %.0f ms in %d chat calls, %d failed", t.firstToken(), len(t.firstTokens), t.chatFailed)
	}
	if t.pool {
		fmt.Printf(", learned %d slots, keeps one free: %t", t.queue.Slots, t.queue.KeepsRoom)
	}
	fmt.Println()
}

func (r *report) expect(holds bool, format string, args ...any) {
	if !holds {
		r.faults = errors.Join(r.faults, fmt.Errorf(format, args...))
	}
}

func (r *report) record(kind, row, format string, args ...any) {
	if !slices.Contains(r.servers, kind) {
		r.servers = append(r.servers, kind)
	}
	if !slices.Contains(r.rows, row) {
		r.rows = append(r.rows, row)
	}
	r.cells[[2]string{kind, row}] = fmt.Sprintf(format, args...)
}

// A minute on real servers is noisy, so the bounds on speed are wider than the aims.
const (
	leastThroughput        = 0.7
	longestWait, aimedWait = 3, 1.5
)

func (r *report) wantThroughput(what string, ratio, aim float64) {
	what += ": throughput"
	r.goals = append(r.goals, goal.AtLeast(what, ratio, leastThroughput, "%.2f"), goal.AtLeast(what, ratio, aim, "%.2f").AsAim())
}

// compare records the chat's time to the first token and the tokens a second, as ratios to a static limit.
func (r *report) compare(kind string, t, limit *trial, hasGoal bool) {
	if t == limit {
		r.record(kind, "static limit", "%d at once: %.0f ms; %.0f tokens/s", t.workers, t.firstToken(), t.perSecond())
		return
	}
	wait := t.firstToken() / limit.firstToken()
	tokens := t.perSecond() / limit.perSecond()
	r.record(kind, t.label, "× %.2f; × %.2f", wait, tokens)
	if !hasGoal {
		return
	}
	what := kind + ", " + t.label
	r.wantThroughput(what, tokens, 0.9)
	what += ": first token"
	r.goals = append(r.goals, goal.AtMost(what, wait, longestWait, "%.2f"), goal.AtMost(what, wait, aimedWait, "%.2f").AsAim())
}

func (r *report) table() string {
	var b strings.Builder
	fmt.Fprintf(&b, "| First token of the chat; tokens/s | %s |\n", strings.Join(r.servers, " | "))
	fmt.Fprintf(&b, "|---|%s\n", strings.Repeat("--:|", len(r.servers)))
	for _, row := range r.rows {
		cells := []string{row}
		for _, server := range r.servers {
			cells = append(cells, r.cells[[2]string{server, row}])
		}
		fmt.Fprintf(&b, "| %s |\n", strings.Join(cells, " | "))
	}
	fmt.Fprintf(&b, "\n%s\n", strings.Join(r.notes, " "))
	return b.String()
}

// publish writes the table and the plot into the manual.
func (r *report) publish() error {
	plot := chart.Bars{Title: "A chat beside 16 batch workers on llama.cpp", Subtitle: "Median time to the chat's first token, in ms"}
	for _, t := range r.plotted[llamaCPP] {
		plot.Bars = append(plot.Bars, chart.Bar{Label: t.label, Value: math.Round(t.firstToken()), Strong: t.pool && !t.lendAll})
	}
	if len(plot.Bars) == 0 {
		return errors.New("-write needs all scenes")
	}
	return errors.Join(
		os.WriteFile("docs/pictures/pool.svg", []byte(plot.SVG()), 0o600),
		marked.Rewrite("docs/internals/pools.md", "servers", r.table()),
	)
}

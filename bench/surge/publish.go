package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/openclaw/clawd/bench/chart"
	"github.com/openclaw/clawd/test/marked"
)

// report is all that was measured.
type report struct {
	Setup   string     `json:"setup"`
	Command string     `json:"command"`
	Machine string     `json:"machine"`
	Runs    []*outcome `json:"runs"`
	Beside  []*outcome `json:"beside_neighbour"`

	FullRates []fullRate `json:"full_rates"`
}

const (
	heading = "| *G* | limiter | average latency | p99 | throttled | below 0.9 *G* | overload | failed | CPU of clawd | p99 at wrk | sent late | others |\n" +
		"| --- | --- | --: | --: | --: | --: | --: | --: | --: | --: | --: | --: |\n"
	besideHeading = "Beside a process that computes for 50 ms of every 100 ms:\n\n"
	part          = "surge" // of the page
)

func (o *outcome) row() string {
	percent := func(n int64) float64 { return 100 * float64(n) / float64(max(o.Offered, 1)) }
	return fmt.Sprintf("| %g k | %s | %.1f ms | %.0f ms | %.2f %% | %.2f %% | %.2f %% | %d | %.1f %% | %.0f ms | %.2f %% | %.0f %% |",
		o.Capacity/1000, o.Kind, o.Average, o.P99, percent(o.Denied), percent(o.Early), 100*o.Overload, o.Failed,
		100*o.CPU, o.Wrk.P99US/1000, percent(o.Wrk.Late), 100*o.Others)
}

// writable checks before the benchmark that its results can be written.
func (s *settings) writable() error {
	page, err := os.ReadFile(s.page)
	if err != nil {
		return err
	}
	_, _, _, err = marked.Between(string(page), part)
	return err
}

// publish writes the page, the plots and the file of results.
func (s *settings) publish(r report) error {
	if err := os.MkdirAll(s.plots, 0o755); err != nil {
		return err
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n\n%s", r.Setup, heading)
	for _, o := range r.Runs {
		fmt.Fprintln(&b, o.row())
	}
	fmt.Fprintf(&b, "\n%s%s", besideHeading, heading)
	for _, o := range r.Beside {
		fmt.Fprintln(&b, o.row())
	}
	b.WriteString("\nLatency is of admitted requests, from the gateway's view; *below 0.9 G* the requests throttled in seconds with spare capacity; " +
		"*overload* the share of requests that wait for more than is allowed and a tick; *sent late* by more than " +
		"100 ms, which would flatten the surge; *others* what the rest of the machine used meanwhile.\n")
	for at := 0; at+1 < len(r.Runs) && at < 2*len(s.capacities); at += 2 {
		for _, p := range s.drawn(r.Runs[at], r.Runs[at+1]) {
			if err := os.WriteFile(filepath.Join(s.plots, p.file), []byte(p.svg), 0o644); err != nil {
				return err
			}
			fmt.Fprintf(&b, "\n![%s](../docs/plots/%s)\n", p.title, p.file)
		}
	}
	fmt.Fprintf(&b, "\nThe same surge at its full rates, sent to clawd without a gateway or a downstream service, for *G* = %g k:\n\n%s",
		s.capacities[0]/1000, fullRateHeading)
	for _, full := range r.FullRates {
		fmt.Fprintln(&b, full.row())
	}
	fmt.Fprintf(&b, "\n<sub>`%s`, %s.</sub>\n", r.Command, r.Machine)
	if err := marked.Rewrite(s.page, part, b.String()); err != nil {
		return err
	}
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(s.results, append(text, '\n'), 0o644)
}

type plot struct{ file, title, svg string }

// drawn are two plots of a capacity: rates over time, and latencies.
func (s *settings) drawn(st, ad *outcome) []plot {
	series := func(o *outcome, label string, of func(second) float64) chart.Series {
		c := chart.Series{Label: label}
		for i, sec := range o.Seconds {
			c.X, c.Y = append(c.X, float64(i)), append(c.Y, of(sec))
		}
		return c
	}
	up := func(of func(second) float64) func(second) float64 {
		return func(x second) float64 { return of(x) * s.scale }
	}
	k := ad.Capacity / 1000
	rates := chart.Lines{
		Title:    fmt.Sprintf("A surge before a downstream of %g k requests a second", k),
		Subtitle: fmt.Sprintf("a real clawd with a pool, a real downstream; rates divided by %g, drawn at full", s.scale), X: "seconds", Y: "requests a second",
		Series: []chart.Series{
			series(ad, "offered", up(func(x second) float64 { return x.Offered })),
			series(ad, "admitted", up(func(x second) float64 { return x.Admitted })),
			series(ad, "forecast", up(func(x second) float64 { return x.Forecast })),
			series(ad, "refill", up(func(x second) float64 { return x.Refill })),
		},
	}
	mean := func(x second) float64 { return 1000 * x.Latency / max(x.Done, 1) }
	latency := chart.Lines{
		Title: fmt.Sprintf("Latency of admitted requests, downstream of %g k", k), Subtitle: "mean of each second", X: "seconds", Y: "ms",
		Series: []chart.Series{series(st, static, mean), series(ad, adaptive, mean)},
	}
	return []plot{
		{fmt.Sprintf("surge-rates-%g.svg", ad.Capacity), rates.Title, rates.SVG()},
		{fmt.Sprintf("surge-latency-%g.svg", ad.Capacity), latency.Title, latency.SVG()},
	}
}

// command returns the command that repeats the measurement.
func command(args []string) string {
	var rest []string
	for _, a := range args {
		if strings.TrimLeft(a, "-") != "write" {
			rest = append(rest, a)
		}
	}
	if len(rest) == 0 {
		return "make bench-surge"
	}
	return fmt.Sprintf("make bench-surge SURGEARGS=%q", strings.Join(rest, " "))
}

// describe describes the machine.
func describe() string {
	commit := "unknown"
	if out, err := exec.Command("git", "describe", "--always", "--dirty", "--exclude=*").Output(); err == nil {
		commit = strings.TrimSpace(string(out))
	}
	model := "unknown processor"
	if text, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		if _, rest, found := strings.Cut(string(text), "model name\t: "); found {
			model, _, _ = strings.Cut(rest, "\n")
		}
	}
	return fmt.Sprintf("at commit %s on %s; %d cores of %s, %s", commit, time.Now().UTC().Format(time.DateOnly), runtime.NumCPU(), model, runtime.Version())
}

package top

import (
	"fmt"
	"math"
	"regexp"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/mattn/go-runewidth"
)

var escapes = regexp.MustCompile("\x1b\\[[0-9;]*m")

func sample() *Snapshot {
	return &Snapshot{
		At: time.Date(2026, 11, 22, 21, 0, 0, 0, time.UTC), Cluster: "prod", Asked: "n1", Since: 2,
		Total: Rates{Allowed: 1200, Denied: 34, Tokens: 23_400, P99: .0004},
		Nodes: []Node{
			{Name: "n1", Self: true, State: "ready", Measured: true, Rates: Rates{Allowed: 1200, Denied: 34, P99: .0004}, CPU: .31, Memory: 45e6},
			{Name: "n2", State: "failed", Lag: 120_000, Staleness: 45_000, Skew: -2000},
		},
		Agents: []Agent{
			{Name: "support-bot", Policy: "default", Level: 620, Limit: 1000, Consumed: 123_456, Rate: 120.3},
			{Name: "crawler", Policy: "tight", Level: -5, Limit: 100, Consumed: 10, Denied: 40, Denials: 12},
		},
	}
}

func TestScreen80x24(t *testing.T) {
	sc := Screen{Width: 80, Height: 24, Every: 2 * time.Second, Sort: ByRate}
	got := strings.TrimRight(strings.Join(sc.View(sample()), "\n"), " \n")
	want := `clawd top  prod  1 of 2 nodes ready  21:00:00  every 2s
1234 decisions/s  34 denied/s (3%)  23.4k tokens/s  p99 400µs

NODE              STATE      DEC/S  DENIED     P99    CPU    LAG  SILENT    SKEW
n1 *              ready       1234      3%   400µs   0.31      -       -       -
n2                failed         -       -       -      -   120k   45.0s   -2.0s

AGENT             POLICY        IN THE BUCKET    *TOKENS/S   DENIED/S   CONSUMED
support-bot       default       ██████░░░░  62%        120          0       123k
crawler           tight         ░░░░░░░░░░   0%          0         12         10` + strings.Repeat("\n", 14) + keysLine
	for i, line := range strings.Split(got, "\n") {
		if w := strings.Split(want, "\n"); i >= len(w) || strings.TrimRight(line, " ") != w[i] {
			t.Fatalf("line %d is\n%s\nof\n%s", i, line, got)
		}
	}
}

// For any cluster and screen size, the output fits the screen.
func TestOutputFitsScreen(t *testing.T) {
	name := rapid.OneOf(rapid.String(), rapid.SampledFrom([]string{"日本語のエージェント", "\x1b[2Jbad", "é́", ""}))
	rapid.Check(t, func(t *rapid.T) {
		s := Snapshot{At: time.Unix(1, 0), Cluster: name.Draw(t, "cluster"), Since: rapid.Float64Range(0, 2).Draw(t, "since")}
		for range rapid.IntRange(0, 30).Draw(t, "nodes") {
			s.Nodes = append(s.Nodes, Node{
				Name: name.Draw(t, "node"), State: rapid.SampledFrom([]string{"ready", "failed"}).Draw(t, "state"),
				Lag: rapid.Int64().Draw(t, "lag"), Skew: rapid.Int64Range(-1e9, 1e9).Draw(t, "skew"), Rates: Rates{Allowed: rapid.Float64Range(0, 1e12).Draw(t, "rate")},
				Measured: true,
			})
		}
		for range rapid.IntRange(0, 60).Draw(t, "agents") {
			s.Agents = append(s.Agents, Agent{Name: name.Draw(t, "agent"), Level: rapid.Int64().Draw(t, "level"), Limit: rapid.Int64().Draw(t, "limit"), Rate: rapid.Float64Range(0, 1e15).Draw(t, "rate")})
		}
		sc := Screen{
			Width: rapid.IntRange(1, 200).Draw(t, "width"), Height: rapid.IntRange(1, 60).Draw(t, "height"), Colours: rapid.Bool().Draw(t, "colours"),
			Sort: Column(rapid.IntRange(0, int(columns)-1).Draw(t, "sort")), Selected: rapid.IntRange(-5, 100).Draw(t, "chosen"),
			Help: rapid.Bool().Draw(t, "help"), Error: name.Draw(t, "trouble"),
		}
		if rapid.Bool().Draw(t, "why") {
			sc.Explanation = []string{name.Draw(t, "sentence"), strings.Repeat("word ", 60)}
		}
		Sort(s.Agents, sc.Sort, sc.Reverse)
		lines := sc.View(&s)
		if len(lines) != sc.Height {
			t.Fatalf("%d lines on a screen of %d", len(lines), sc.Height)
		}
		for _, line := range lines {
			bare := escapes.ReplaceAllString(line, "")
			if w := runewidth.StringWidth(bare); w > sc.Width {
				t.Fatalf("%d columns on a screen of %d: %q", w, sc.Width, bare)
			}
			if strings.ContainsAny(bare, "\x1b\n\r") {
				t.Fatalf("a name moves the cursor: %q", bare)
			}
			if !sc.Colours && bare != line {
				t.Fatalf("colours without colour support: %q", line)
			}
		}
	})
}

func TestSelectedAgentIsVisible(t *testing.T) {
	s := sample()
	s.Agents = nil
	for i := range 100 {
		s.Agents = append(s.Agents, Agent{Name: fmt.Sprintf("agent-%02d", i), Limit: 1})
	}
	sc := Screen{Width: 80, Height: 24}
	for _, chosen := range []int{0, 5, 50, 99, 98, 40, 0} {
		sc.Selected = chosen
		if page := strings.Join(sc.View(s), "\n"); !strings.Contains(page, fmt.Sprintf("agent-%02d", chosen)) {
			t.Errorf("agent %d is not visible:\n%s", chosen, page)
		}
	}
}

func TestShort(t *testing.T) {
	for f, want := range map[float64]string{0: "0", .04: "0.0", 3.25: "3.2", 7: "7", 9.96: "10", 940: "940", 9999: "9999", 12_400: "12.4k", 123_456: "123k", 999_960: "1.0M", 3.1e6: "3.1M", 1e18: "1000P"} {
		if got := compactNumber(f); got != want {
			t.Errorf("short(%v) = %q, want %q", f, got, want)
		}
	}
}

func TestAnyKeyLeavesPage(t *testing.T) {
	for _, page := range []Screen{{Help: true}, {Explanation: []string{"because"}}} {
		r := &run{screen: page}
		if r.handleKey(t.Context(), keyQuit) || r.screen.Help || r.screen.Explanation != nil {
			t.Errorf("q on %+v did not go back", page)
		}
		if !r.handleKey(t.Context(), keyQuit) {
			t.Error("q on the first page did not quit")
		}
		r.screen = page
		if !r.handleKey(t.Context(), keyInterrupt) {
			t.Error("Ctrl-C did not quit")
		}
	}
}

func TestKeys(t *testing.T) {
	for in, want := range map[string][]key{
		"q": {keyQuit}, "\x03": {keyInterrupt}, "\x1b": {keyEscape}, "\x1b[A\x1b[B": {keyUp, keyDown}, "\x1bOC": {keyRight}, "\x1b[5~j": {keyPageUp, keyDown},
		"\x1b[1;5C ": {keyOther, keySpace}, "é": {keyOther}, "\x1b[": {keyOther}, "\r": {keyEnter}, "\x1b\x1b[D": {keyEscape, keyLeft},
	} {
		if got := decodeKeys([]byte(in)); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%q is %v, want %v", in, got, want)
		}
	}
}

// For any terminal input, there are at most as many keys as bytes.
func FuzzKeys(f *testing.F) {
	f.Add([]byte("\x1b[1;5Cq\x1b"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if keys := decodeKeys(b); len(keys) > len(b) || len(keys) == 0 && len(b) > 0 {
			t.Errorf("%d keys of %d bytes", len(keys), len(b))
		}
	})
}

const scrape = `# TYPE clawd_limiter_decisions_total counter
clawd_limiter_decisions_total{result="allowed"} 100
clawd_limiter_decisions_total{result="denied"} 20
# TYPE clawd_node_degraded gauge
clawd_node_degraded{reason="clock"} 1
clawd_node_degraded{reason="flush"} 0
# TYPE clawd_http_request_duration_seconds histogram
clawd_http_request_duration_seconds_bucket{method="POST",route="/v1/consume",le="0.001"} 10
clawd_http_request_duration_seconds_bucket{method="POST",route="/v1/consume",le="0.01"} 20
clawd_http_request_duration_seconds_bucket{method="POST",route="/v1/consume",le="+Inf"} 20
clawd_http_request_duration_seconds_sum{method="POST",route="/v1/consume"} 1
clawd_http_request_duration_seconds_count{method="POST",route="/v1/consume"} 20
clawd_http_request_duration_seconds_bucket{method="GET",route="/v1/kv",le="+Inf"} 999
`

func TestRates(t *testing.T) {
	r, err := readMetrics(strings.NewReader(scrape))
	if err != nil {
		t.Fatal(err)
	}
	if r.allowed != 100 || r.denied != 20 || len(r.degraded) != 1 || r.degraded[0] != "clock" {
		t.Errorf("%+v", r)
	}
	got := r.rates(reading{allowed: 80, denied: 20, buckets: map[float64]float64{.001: 10, .01: 10, math.Inf(1): 10}}, 2)
	// All ten requests of these two seconds took 1 to 10 ms, so the p99 is at 99 % of that range.
	if got.Allowed != 10 || got.Denied != 0 || math.Abs(got.P99-.00991) > 1e-9 {
		t.Errorf("%+v", got)
	}
	if got := r.rates(reading{allowed: 500}, 2); got != (Rates{}) {
		t.Errorf("after a restart of the node: %+v", got)
	}
	if _, err := readMetrics(strings.NewReader("<html>")); err == nil {
		t.Error("a page without metrics was accepted")
	}
}

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/cli/replay"
	"github.com/openclaw/clawd/test/marked"
)

func surgeLoad(t *testing.T) *replay.Load {
	t.Helper()
	l, err := replay.World{Name: "surge", Rate: 100, Seconds: 10, Seed: 1}.Generate()
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// Each request of the load is in the schedule once, in the second it belongs to,
// and in order.
func TestTheScheduleIsTheLoad(t *testing.T) {
	l := surgeLoad(t)
	var text strings.Builder
	list := scheduleOf(l)
	if err := write(&text, l, list); err != nil {
		t.Fatal(err)
	}
	if lines := strings.Count(text.String(), "\n"); lines != len(list) {
		t.Errorf("%d lines for %d requests", lines, len(list))
	}
	type slot struct {
		sec   int
		agent int32
	}
	got := map[slot]int32{}
	last := time.Duration(0)
	for _, d := range list {
		if d.at < last {
			t.Fatalf("%v after %v", d.at, last)
		}
		last = d.at
		got[slot{int(d.at / time.Second), d.agent}]++
	}
	for sec, demands := range l.Seconds {
		for _, d := range demands {
			if got[slot{sec, d.Agent}] != d.Requests {
				t.Errorf("second %d, agent %d: %d requests of %d", sec, d.Agent, got[slot{sec, d.Agent}], d.Requests)
			}
			delete(got, slot{sec, d.Agent})
		}
	}
	if len(got) > 0 {
		t.Errorf("nobody asked for %v", got)
	}
}

func TestWhatWrkPrints(t *testing.T) {
	s, err := answerOf([]byte("Running 5s test\nRESULT {\"answers\":7,\"mean_us\":1.5,\"p99_us\":9.0,\"late\":2,\"longest_ms\":120.5,\"broken\":1,\"timeouts\":3}\n"))
	if want := (seen{7, 1.5, 9, 2, 120.5, 1, 3}); err != nil || s != want {
		t.Errorf("%+v, %v", s, err)
	}
	if _, err := answerOf([]byte("Running 5s test\n")); err == nil {
		t.Error("no result, and no error")
	}
}

// A run updates its part of the page and keeps the other text, draws a plot of each kind, and writes the results file.
func TestPublish(t *testing.T) {
	dir := t.TempDir()
	s := settings{
		duration: 10 * time.Second, delay: 50 * time.Millisecond, scale: 25, capacities: []float64{28000},
		page: filepath.Join(dir, "page.md"), plots: filepath.Join(dir, "plots"), results: filepath.Join(dir, "results.json"),
	}
	if s.writable() == nil {
		t.Error("there is no page to write")
	}
	if err := os.WriteFile(s.page, []byte("above\n<!-- surge:begin -->\nold\n<!-- surge:end -->\nbelow\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := s.writable(); err != nil {
		t.Error(err)
	}
	seconds := []second{{Offered: 10, Admitted: 9, Forecast: 8, Refill: 7, Latency: 0.5, Done: 9}, {}}
	r := report{Setup: "A setup.", Command: command([]string{"-write", "-scale", "25"}), Machine: "a machine", Runs: []*outcome{
		{Kind: static, Capacity: 28000, Average: 12, P99: 250, Offered: 1000, Denied: 42, Overload: 0.01, CPU: 0.05, Seconds: seconds},
		{Kind: adaptive, Capacity: 28000, Average: 10, P99: 120, Offered: 1000, Denied: 16, Seconds: seconds},
	}}
	r.Beside = []*outcome{{Kind: adaptive, Capacity: 28000, Average: 11, P99: 130, Offered: 1000, Denied: 20, Early: 3}}
	r.FullRates = []fullRate{{Kind: adaptive, Throttled: 0.016, CPU: 0.1, PeakCPU: 0.25}}
	if err := s.publish(r); err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(s.page)
	if err != nil {
		t.Fatal(err)
	}
	before, part, after, err := marked.Between(string(page), part)
	if err != nil || !strings.HasPrefix(before, "above\n") || !strings.HasSuffix(after, "\nbelow\n") {
		t.Errorf("%q, %q, %v", before, after, err)
	}
	for _, want := range []string{
		"| 28 k | static | 12.0 ms | 250 ms | 4.20 % | 0.00 % | 1.00 % |", "| 28 k | adaptive | 10.0 ms | 120 ms | 1.60 % | 0.00 % |",
		"| 28 k | adaptive | 11.0 ms | 130 ms | 2.00 % | 0.30 % |",
		"| adaptive | 1.60 % | 10.0 % | 25.0 % |",
		"(../docs/plots/surge-rates-28000.svg)", "(../docs/plots/surge-latency-28000.svg)", "`make bench-surge SURGEARGS=\"-scale 25\"`, a machine",
	} {
		if !strings.Contains(part, want) {
			t.Errorf("no %s in\n%s", want, part)
		}
	}
	for _, file := range []string{"plots/surge-rates-28000.svg", "plots/surge-latency-28000.svg", "results.json"} {
		if info, err := os.Stat(filepath.Join(dir, file)); err != nil || info.Size() == 0 {
			t.Errorf("%s: %v", file, err)
		}
	}
}

func TestBusy(t *testing.T) {
	if got, err := busy("cpu  100 20 30 4000 500 6 7 0 0 0\ncpu0 1 2\n"); err != nil || got != 163*hundredth {
		t.Errorf("%v, %v", got, err)
	}
	for _, bad := range []string{"", "cpu0 1 2 3 4 5 6 7", "cpu 1 2", "cpu a b c d e f g"} {
		if _, err := busy(bad); err == nil {
			t.Errorf("%q is no such line", bad)
		}
	}
}

func TestTheScriptReadsWhatTheGeneratorSets(t *testing.T) {
	for _, name := range []string{"SURGE_SCHEDULE", "SURGE_BEGAN", "RESULT "} {
		if !strings.Contains(string(script), name) {
			t.Errorf("the script has no %s", name)
		}
	}
}

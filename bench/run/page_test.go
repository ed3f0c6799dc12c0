package main

import (
	"cmp"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/test/marked"
)

// emptyPage has the markers of all parts.
func emptyPage() string {
	page := "# Title\n\nkept\n"
	for _, p := range parts {
		page += "\n<!-- bench:" + p.name + ":begin -->\nold " + p.name + "\n<!-- bench:" + p.name + ":end -->\n"
	}
	return page
}

const emptyReadme = "# Us\n<!-- bench:sustained:begin -->\nold\n<!-- bench:sustained:end -->\n" +
	"<!-- bench:headlines:begin -->\nold\n<!-- bench:headlines:end -->\n"

func TestOnlyWhatWasMeasuredIsRewritten(t *testing.T) {
	dir := t.TempDir()
	o := options{page: filepath.Join(dir, "page.md"), readme: filepath.Join(dir, "readme.md"), plots: filepath.Join(dir, "plots"), results: filepath.Join(dir, "results.json")}
	if err := os.WriteFile(o.page, []byte(emptyPage()), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(o.readme, []byte(emptyReadme), 0o600); err != nil {
		t.Fatal(err)
	}
	first := section{Name: "callers", Setup: "how", Goals: []goal.Goal{goal.AtLeast("speed", 2, 1, "%.1f")}}
	first.head("calls", "ratio")
	first.row("Go, one at a time", "2.50")
	first.draw("batch.svg", "a plot", "<svg/>")
	second := section{Name: "crash", Setup: "when", Goals: []goal.Goal{goal.AtMost("loss", 2, 1, "%.1f")}}
	for _, s := range []section{first, second} { // as two runs; the second keeps the results of the first
		if err := publish(o, []section{s}, &strings.Builder{}); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(o.page)
	if err != nil {
		t.Fatal(err)
	}
	page := string(text)
	for _, want := range []string{
		"# Title", "kept", "old consume", "| 2.50 |",
		"![a plot](../docs/plots/batch.svg)", "-only crash",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("missing %q in\n%s", want, page)
		}
	}
	if strings.Contains(page, "old callers") || strings.Contains(page, "old crash") {
		t.Errorf("a measured part was kept:\n%s", page)
	}
	if !strings.Contains(page, "**Missed bound.** loss: we measured 2.0, but want ≤ 1.0.") || strings.Contains(page, "speed") {
		t.Errorf("the page does not mark exactly the missed bound:\n%s", page)
	}
	if readme, err := os.ReadFile(o.readme); err != nil || !strings.Contains(string(readme), "| redis_rate | 2.50 |") || strings.Contains(string(readme), "old") {
		t.Errorf("the README: %s, %v", readme, err)
	}
	if svg, err := os.ReadFile(filepath.Join(o.plots, "batch.svg")); err != nil || string(svg) != "<svg/>" {
		t.Errorf("the plot: %q, %v", svg, err)
	}
}

var update = flag.Bool("update", false, "write the pages of the benchmarks and the figures of the README from bench/results.json")

func TestThePageShowsTheResults(t *testing.T) {
	known, err := readResults("../results.json")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range parts {
		s := known[p.name]
		const leastRounds = 7
		for _, r := range s.Ratios {
			if len(r.Ours) < leastRounds {
				t.Errorf("%s has only %d quiet rounds", r.Measured, len(r.Ours))
			}
		}
		if p.printed {
			continue
		}
		sync := marked.Check
		if *update {
			sync = marked.Rewrite
		}
		if err := sync(pathOf(p), "bench:"+p.name, s.markdown()+"\n"); err != nil {
			t.Errorf("%v: run go test ./bench/run -update", err)
		}
	}
}

// pathOf returns the page that has the table of a part.
func pathOf(p part) string { return filepath.Join("../..", cmp.Or(p.page, "bench/README.md")) }

// knownMisses are the bounds that we pursue and have not reached, by part. Their pages mark them.
var knownMisses = []string{
	"etcd: CPU of a write to a majority ÷ to one disk",
	"kinds: CPU of a call that draws on a pool ÷ plain, by what the decision takes more",
	"metered: CPU of one node ÷ Redis",
	"metered: CPU of one node behind the Go client ÷ Redis",
	"metered: CPU of three nodes ÷ Redis",
	"million: p99 with metered calls ÷ without",
	"million3: CPU time with many agents ÷ few",
	"openloop: open loop at 10,000/s: p99 ÷ no-op server next to equally busy processes",
	"sidecar: `clawd serve --sidecar-addr`: p50 ÷ a plain proxy",
	"soak: resident memory of a peer",
	"store: CPU of INCR with async ÷ Redis with everysec",
}

func TestNoBoundIsMissedUnseen(t *testing.T) {
	known, err := readResults("../results.json")
	if err != nil {
		t.Fatal(err)
	}
	var missed []string
	for name, s := range known {
		for _, g := range s.Goals {
			if goal.Check([]goal.Goal{g}) != nil {
				missed = append(missed, name+": "+g.What)
			}
		}
	}
	for _, miss := range missed {
		if !slices.Contains(knownMisses, miss) {
			t.Errorf("%q misses its bound: mend the cause, or add it to knownMisses", miss)
		}
	}
	for _, miss := range knownMisses {
		if !slices.Contains(missed, miss) {
			t.Errorf("%q meets its bound: remove it from knownMisses", miss)
		}
	}
}

// Figures are only comparable if they are of one commit and one machine. The sustained loads are
// compared only with each other, and have a page of their own.
func TestAllResultsAreOfOneCleanCommitAndOneMachine(t *testing.T) {
	known, err := readResults("../results.json")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range parts {
		first := "consume"
		if p.page == sustainedPage {
			first = "million"
		}
		want := known[first].Machine
		if strings.HasSuffix(want.Commit, "-dirty") {
			t.Fatalf("the results are of %s: commit the changes before measuring", want.Commit)
		}
		got := known[p.name].Machine
		got.Date = want.Date
		got.Load = want.Load
		if !p.printed && got != want {
			t.Errorf("%s is of %s on %s, but %s of %s on %s: run make bench BENCHARGS=-write", p.name, got.Commit, got, first, want.Commit, want)
		}
	}
}

// The README shows the results that were measured last.
func TestTheReadmeStatesTheMeasuredFigures(t *testing.T) {
	known, err := readResults("../results.json")
	if err != nil {
		t.Fatal(err)
	}
	sync := marked.Check
	if *update {
		sync = marked.Rewrite
	}
	const head = 2
	rows := map[string]int{"bench:sustained": 2, "bench:headlines": len(headlines)}
	for marker, table := range readmeTables(known) {
		if err := sync("../../README.md", marker, table); err != nil {
			t.Errorf("%v: run go test ./bench/run -update", err)
		}
		if n := strings.Count(table, "\n") - head; n != rows[marker] {
			t.Errorf("%s: %d of %d figures are measured by that name", marker, n, rows[marker])
		}
	}
}

func TestAHeadlineAgreesWithTheMediansOfItsTable(t *testing.T) {
	for want, r := range map[string]headlineRatio{
		"4.00 (1.50–6.00)":        {Ours: []float64{6, 8, 9}, Theirs: []float64{1, 2, 6}},
		"about equal (0.50–2.00)": {Ours: []float64{2, 3, 4}, Theirs: []float64{1, 2, 8}},
	} {
		if got := (section{}).formatRatio(r); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestAHeadlineOfMeansCountsAnExpensiveRound(t *testing.T) {
	r := headlineRatio{Ours: []float64{2, 2, 5}, Theirs: []float64{1, 1, 1}}
	if got, want := (section{Means: true}).formatRatio(r), "3.00 (2.00–5.00)"; got != want {
		t.Errorf("the ratio is %s, want %s", got, want)
	}
}

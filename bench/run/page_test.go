package main

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/test/marked"
)

// emptyPage has the markers of all parts.
func emptyPage() string {
	page := "# Title\n\nkept\n\n<!-- bench:ratios:begin -->\n<!-- bench:ratios:end -->\n"
	for _, p := range parts {
		page += "\n<!-- bench:" + p.name + ":begin -->\nold " + p.name + "\n<!-- bench:" + p.name + ":end -->\n"
	}
	return page
}

func TestOnlyWhatWasMeasuredIsRewritten(t *testing.T) {
	dir := t.TempDir()
	o := options{page: filepath.Join(dir, "page.md"), readme: filepath.Join(dir, "readme.md"), plots: filepath.Join(dir, "plots"), results: filepath.Join(dir, "results.json")}
	o.summary = o.page
	if err := os.WriteFile(o.page, []byte(emptyPage()), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(o.readme, []byte("# Us\n<!-- bench:headlines:begin -->\nold\n<!-- bench:headlines:end -->\n"), 0o600); err != nil {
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
	if strings.Contains(page, "missed") {
		t.Errorf("the page has goals:\n%s", page)
	}
	if readme, err := os.ReadFile(o.readme); err != nil || !strings.Contains(string(readme), "| redis_rate | 2.50 |") || strings.Contains(string(readme), "old") {
		t.Errorf("the README: %s, %v", readme, err)
	}
	if svg, err := os.ReadFile(filepath.Join(o.plots, "batch.svg")); err != nil || string(svg) != "<svg/>" {
		t.Errorf("the plot: %q, %v", svg, err)
	}
}

var update = flag.Bool("update", false, "write bench/README.md and the figures of the README from bench/results.json")

func TestThePageShowsTheResults(t *testing.T) {
	known, err := readResults("../results.json")
	if err != nil {
		t.Fatal(err)
	}
	for name, count := range map[string]int{"consume": 4, "metered": 1, "denials": 1, "redis": 1, "store": 2, "etcd": 2, "accuracy": 2} {
		s := known[name]
		if len(s.Ratios) != count {
			t.Errorf("%s has %d of %d headline ratios", name, len(s.Ratios), count)
		}
		for _, r := range s.Ratios {
			if len(r.Ours) < headlineRounds {
				t.Errorf("%s has only %d quiet rounds", r.Measured, len(r.Ours))
			}
		}
	}
	sync := marked.Check
	if *update {
		sync = marked.Rewrite
	}
	if err := sync("../../docs/internals/performance.md", "bench:ratios", ratiosOf(known)); err != nil {
		t.Errorf("%v: run go test ./bench/run -update", err)
	}
	const path = "../README.md"
	old, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	page := path
	if !*update {
		page = filepath.Join(t.TempDir(), "page.md")
		if err := os.WriteFile(page, old, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := writePage(page, known); err != nil {
		t.Fatal(err)
	}
	if now, err := os.ReadFile(page); err != nil || !*update && string(now) != string(old) {
		t.Errorf("bench/README.md differs from bench/results.json: run go test ./bench/run -update (%v)", err)
	}
}

func TestAllResultsAreOfOneCleanCommitAndOneMachine(t *testing.T) {
	known, err := readResults("../results.json")
	if err != nil {
		t.Fatal(err)
	}
	want := known["consume"].Machine
	if strings.HasSuffix(want.Commit, "-dirty") {
		t.Errorf("the results are of %s: commit the changes before measuring", want.Commit)
	}
	for _, p := range parts {
		got := known[p.name].Machine
		got.Date = want.Date
		got.Load = want.Load
		if !p.printed && got != want {
			t.Errorf("%s is of %s on %s, but consume of %s on %s: run make bench BENCHARGS=-write", p.name, got.Commit, got, want.Commit, want)
		}
	}
}

// The README shows the results that were measured last.
func TestTheReadmeStatesTheMeasuredFigures(t *testing.T) {
	known, err := readResults("../results.json")
	if err != nil {
		t.Fatal(err)
	}
	if *update {
		if err := marked.Rewrite("../../README.md", "bench:headlines", headlinesOf(known)); err != nil {
			t.Fatal(err)
		}
	}
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, told, _, err := marked.Between(string(readme), "bench:headlines")
	if err != nil {
		t.Fatal(err)
	}
	if want := headlinesOf(known); told != want {
		t.Errorf("the README says\n%s\nmeasured was\n%s", told, want)
	}
	const head = 2
	if n := strings.Count(told, "\n") - head; n != len(headlines) {
		t.Errorf("%d of %d figures are measured by that name", n, len(headlines))
	}
}

func TestThePageHasAPlaceForEveryPart(t *testing.T) {
	for _, p := range parts {
		if p.printed {
			continue
		}
		page := p.page
		if page == "" {
			page = "bench/README.md"
		}
		text, err := os.ReadFile(filepath.Join("../..", page))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := marked.Replace(string(text), "bench:"+p.name, "x"); err != nil {
			t.Error(err)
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

//go:build system

package observability

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/openclaw/clawd/tools/dashboards"
)

const root = "../.."

// question is one PromQL expression with its location.
type question struct{ where, expr string }

// panelQuestions reads the committed dashboards, as Grafana would.
func panelQuestions(t *testing.T) []question {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(root, dashboards.Directory, "*.json"))
	must(t, err)
	var all []question
	for _, path := range files {
		content, err := os.ReadFile(path)
		must(t, err)
		var d struct {
			Title  string
			Panels []struct {
				Title   string
				Targets []struct{ Expr, RefID string }
			}
			Annotations struct{ List []struct{ Name, Expr string } }
		}
		must(t, json.Unmarshal(content, &d))
		for _, p := range d.Panels {
			for _, target := range p.Targets {
				all = append(all, question{d.Title + " · " + p.Title + " · " + target.RefID, target.Expr})
			}
		}
		for _, a := range d.Annotations.List {
			all = append(all, question{d.Title + " · " + a.Name, a.Expr})
		}
	}
	if len(all) < 100 {
		t.Fatalf("only %d questions of panels", len(all))
	}
	return all
}

// rule is one of deploy/prometheus.
type rule struct {
	Record, Alert, Expr, For string
	Labels, Annotations      map[string]string
}

func (r rule) name() string { return r.Record + r.Alert }

func rules(t *testing.T) []rule {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(root, dashboards.Rules))
	must(t, err)
	var file struct{ Groups []struct{ Rules []rule } }
	must(t, yaml.Unmarshal(content, &file))
	var all []rule
	for _, g := range file.Groups {
		all = append(all, g.Rules...)
	}
	if len(all) < 20 {
		t.Fatalf("only %d rules", len(all))
	}
	return all
}

func allQuestions(t *testing.T) []question {
	all := panelQuestions(t)
	for _, r := range rules(t) {
		all = append(all, question{r.name(), r.Expr})
	}
	return all
}

// chosen replaces Grafana's variables in an expression: all instances, and windows that fit one scrape per second.
func chosen(expr string) string {
	return strings.NewReplacer(
		"$job", "clawd", "$instance", ".*", "$pool", ".*", "$__rate_interval", "8s", "$__range", "12s", "$__interval", "2s",
	).Replace(expr)
}

var (
	text      = regexp.MustCompile(`"(\\.|[^"\\])*"`)
	selectors = regexp.MustCompile(`\{[^}]*\}`)
	windows   = regexp.MustCompile(`\[[^\]]*\]`)
	groupings = regexp.MustCompile(`\b(by|without|on|ignoring|group_left|group_right)\s*\([^)]*\)`)
	word      = regexp.MustCompile(`[a-zA-Z_:][a-zA-Z0-9_:]*\s*\(?`)
)

// metricsOf lists the metrics an expression names: the words that are neither
// functions, nor labels, nor operators.
func metricsOf(expr string) []string {
	expr = text.ReplaceAllString(expr, "")
	for _, re := range []*regexp.Regexp{selectors, windows, groupings} {
		expr = re.ReplaceAllString(expr, " ")
	}
	var names []string
	for _, w := range word.FindAllString(expr, -1) {
		if strings.HasSuffix(w, "(") || slices.Contains([]string{"and", "or", "unless", "bool", "by"}, w) {
			continue
		}
		names = append(names, strings.TrimSpace(w))
	}
	return slices.DeleteFunc(names, func(w string) bool {
		return slices.Contains([]string{"and", "or", "unless", "bool", "sum", "max", "min", "count", "topk"}, w)
	})
}

func TestMetricsOf(t *testing.T) {
	for expr, want := range map[string]string{
		`sum by (le) (rate(a_bucket{x="y)"}[5m])) / on () group_left () sum(b)`: "a_bucket b",
		`histogram_quantile(0.99, sum by (job, le) (rate(c{r=~".*"}[5m])))`:     "c",
		`a:b:rate5m > 14.4 * 0.001 and d > 1`:                                   "a:b:rate5m d",
		`topk(10, sum by (t) (increase(e{a="b",t!="o"}[1h])))`:                  "e",
	} {
		if got := strings.Join(metricsOf(expr), " "); got != want {
			t.Errorf("%s names %q, want %q", expr, got, want)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

//go:build system

package observability

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/openclaw/clawd/tools/dashboards"
)

// TestTheFilesAreWhatIsGenerated: `make generate` after each change.
func TestTheFilesAreWhatIsGenerated(t *testing.T) {
	files, err := dashboards.Files(root)
	must(t, err)
	for name, want := range files {
		if got, err := os.ReadFile(filepath.Join(root, name)); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s is not what `make generate` writes (%v)", name, err)
		}
	}
	for _, dir := range []string{dashboards.Directory, "deploy/helm/clawd/files/dashboards"} {
		there, err := filepath.Glob(filepath.Join(root, dir, "*"))
		must(t, err)
		if len(there) != len(dashboards.All()) {
			t.Errorf("%s has %d files for %d dashboards", dir, len(there), len(dashboards.All()))
		}
	}
}

// TestDashboardsCanBeImported checks for settings that make an import prompt for input or break a page.
func TestDashboardsCanBeImported(t *testing.T) {
	uids := map[string]bool{}
	for _, d := range dashboards.All() {
		var m struct {
			UID           string
			SchemaVersion int
			Inputs        []any `json:"__inputs"`
			Templating    struct {
				List []struct {
					Name, Type string
					Query      any
				}
			}
			Panels []struct {
				ID          int
				Type, Title string
				Description string
				Datasource  map[string]string
				GridPos     struct{ X, Y, W, H int }
				Targets     []struct{ RefID, Expr string }
				FieldConfig struct{ Defaults struct{ Unit string } }
			}
		}
		must(t, json.Unmarshal(d.JSON(), &m))
		if uids[m.UID] || m.UID == "" || len(m.UID) > 40 || m.Inputs != nil || m.SchemaVersion < 36 {
			t.Errorf("%s: uid %q, inputs %v, schema %d", d.Title, m.UID, m.Inputs, m.SchemaVersion)
		}
		uids[m.UID] = true
		if m.Templating.List[0].Type != "datasource" {
			t.Errorf("%s: the data source is not the first variable", d.Title)
		}
		ids := map[int]bool{}
		var taken [400][24]string
		for _, p := range m.Panels {
			if ids[p.ID] {
				t.Errorf("%s: %s: id %d twice", d.Title, p.Title, p.ID)
			}
			ids[p.ID] = true
			for y := p.GridPos.Y; y < p.GridPos.Y+p.GridPos.H; y++ {
				for x := p.GridPos.X; x < p.GridPos.X+p.GridPos.W; x++ {
					if x >= 24 || taken[y][x] != "" {
						t.Fatalf("%s: %q lies on %q or beyond the edge", d.Title, p.Title, taken[y][min(x, 23)])
					}
					taken[y][x] = p.Title
				}
			}
			if p.Type == "row" {
				continue
			}
			if p.Title == "" || p.Description == "" || p.FieldConfig.Defaults.Unit == "" || len(p.Targets) == 0 || p.Datasource["uid"] != "${datasource}" {
				t.Errorf("%s: %q lacks a title, a description, a unit, a question or the data source", d.Title, p.Title)
			}
			for _, q := range p.Targets {
				if strings.Contains(q.Expr, "@") || !strings.Contains(q.Expr, `job=~"$job"`) {
					t.Errorf("%s: %q asks for all jobs: %s", d.Title, p.Title, q.Expr)
				}
			}
		}
	}
	content, err := os.ReadFile(filepath.Join(root, dashboards.Directory, "clawd-overview.json"))
	must(t, err)
	if !strings.Contains(string(content), `"Token Consumption per AI Agent"`) {
		t.Error("the panel of the tutorial is missing")
	}
}

// An alert states its severity, cause and consequence, and links to its runbook.
func TestEveryAlertHasARunbook(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root, "docs/operate/operations.md"))
	must(t, err)
	alerts := map[string]bool{}
	for _, r := range rules(t) {
		if r.Alert == "" {
			continue
		}
		alerts[r.Alert] = true
		anchor := "https://github.com/openclaw/clawd/blob/main/docs/operate/operations.md#" + strings.ToLower(r.Alert)
		if r.Annotations["runbook_url"] != anchor {
			t.Errorf("%s: runbook %q, want %q", r.Alert, r.Annotations["runbook_url"], anchor)
		}
		if !strings.Contains(string(page), "\n### "+r.Alert+"\n") {
			t.Errorf("docs/operate/operations.md has no section %q", "### "+r.Alert)
		}
		switch r.Labels["severity"] {
		case "critical", "warning", "info":
		default:
			t.Errorf("%s: severity %q", r.Alert, r.Labels["severity"])
		}
		if r.Annotations["summary"] == "" || r.Annotations["description"] == "" {
			t.Errorf("%s says nothing", r.Alert)
		}
	}
	for line := range strings.Lines(string(page)) {
		if name, found := strings.CutPrefix(strings.TrimSpace(line), "### Clawd"); found && !alerts["Clawd"+name] {
			t.Errorf("docs/operate/operations.md has a section for Clawd%s, which is no alert", name)
		}
	}
	unit, err := os.ReadFile(filepath.Join(root, "deploy/prometheus/clawd.rules.test.yml"))
	must(t, err)
	for name := range alerts {
		if !strings.Contains(string(unit), name) {
			t.Errorf("%s has no unit test", name)
		}
	}
}

// TestPromtool checks and tests all files with promtool.
func TestPromtool(t *testing.T) {
	promtool := needed(t, "promtool")
	run := func(args ...string) {
		t.Helper()
		cmd := exec.Command(promtool, args...)
		cmd.Dir = filepath.Join(root, "deploy/prometheus")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	run("check", "config", "prometheus.yml")
	run("check", "rules", "clawd.rules.yml")
	run("test", "rules", "clawd.rules.test.yml")

	// The compose file puts its configuration beside the rules.
	both := t.TempDir()
	for from, name := range map[string]string{"deploy/compose/prometheus.yml": "prometheus.yml", dashboards.Rules: "clawd.rules.yml"} {
		content, err := os.ReadFile(filepath.Join(root, from))
		must(t, err)
		must(t, os.WriteFile(filepath.Join(both, name), content, 0o600))
	}
	run("check", "config", filepath.Join(both, "prometheus.yml"))

	// The queries of panels are converted to rules, so that promtool parses them.
	type record struct {
		Record string `yaml:"record"`
		Expr   string `yaml:"expr"`
	}
	var records []record
	for _, q := range panelQuestions(t) {
		records = append(records, record{"q:q:q" + strings.Repeat("q", len(records)), chosen(q.expr)})
	}
	file, err := yaml.Marshal(map[string]any{"groups": []any{map[string]any{"name": "panels", "rules": records}}})
	must(t, err)
	path := filepath.Join(t.TempDir(), "panels.yml")
	must(t, os.WriteFile(path, file, 0o600))
	run("check", "rules", path)
}

// needed finds a command that `make observe-test` has installed.
func needed(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		t.Fatalf("%v: run `make observe-test`, which installs it", err)
	}
	return path
}

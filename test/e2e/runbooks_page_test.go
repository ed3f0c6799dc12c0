//go:build system

package e2e

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// runbooks returns the sections of docs/operate that are runbooks. Each begins with its title.
func runbooks(t *testing.T) (sections []string) {
	t.Helper()
	for _, name := range []string{"operations", "nodes", "backups", "secrets", "recovery", "upgrade"} {
		page, err := os.ReadFile("../../docs/operate/" + name + ".md")
		must(t, err)
		for _, section := range strings.Split(string(page), "\n## ")[1:] {
			if name != "upgrade" || strings.HasPrefix(section, "Rolling upgrade\n") {
				sections = append(sections, section)
			}
		}
	}
	return sections
}

// TestEveryRunbookIsATest keeps the runbooks and the tests together: each
// runbook names tests that exist, and each test of a runbook is named.
func TestEveryRunbookIsATest(t *testing.T) {
	known := map[string]bool{}
	for _, dir := range []string{".", "../chaos", "../ledger", "../sim/whole", "../upgrade", "../observability", "../aws", "../docs", "../../node", "../../internal/service/backup"} {
		files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
		must(t, err)
		for _, path := range files {
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
			must(t, err)
			for _, d := range file.Decls {
				if f, ok := d.(*ast.FuncDecl); ok && strings.HasPrefix(f.Name.Name, "Test") {
					known[f.Name.Name] = true
				}
			}
		}
	}
	names := regexp.MustCompile("`(Test[A-Z][A-Za-z0-9]+)`")
	sections := runbooks(t)
	all := strings.Join(sections, "\n")
	for _, section := range sections {
		title, text, _ := strings.Cut(section, "\n")
		named := names.FindAllStringSubmatch(text, -1)
		if len(named) == 0 && title != "Before anything happens" {
			t.Errorf("runbook %q names no test", title)
		}
		for _, n := range named {
			if !known[n[1]] {
				t.Errorf("runbook %q names %s, which does not exist", title, n[1])
			}
		}
	}
	for name := range known {
		if strings.HasPrefix(name, "TestRunbook") && !strings.Contains(all, "`"+name+"`") {
			t.Errorf("no runbook names %s", name)
		}
	}
}

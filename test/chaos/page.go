package chaos

import "github.com/openclaw/clawd/test/marked"

// WriteTable replaces the table of faults and its legend in a page.
func WriteTable(path string, results []Result) error {
	return marked.Rewrite(path, "chaos", Table(results)+"\n"+Legend(Faults()))
}

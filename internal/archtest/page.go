package archtest

import (
	"fmt"
	"strings"
)

// table returns the Markdown table of packages for docs/internals/architecture.md.
func table() string {
	var b strings.Builder
	b.WriteString("| Package | Responsibility |\n|---|---|\n")
	for _, r := range packages {
		fmt.Fprintf(&b, "| `%s` | %s |\n", r.path, r.job)
	}
	return b.String()
}

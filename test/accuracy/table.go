package accuracy

import (
	"fmt"
	"strings"

	"github.com/openclaw/clawd/test/marked"
)

// SyncTable renders the results without partitions.
func SyncTable(rows []SyncRow) string {
	var b strings.Builder
	b.WriteString("| Sync interval | Nodes | 1 × the rate | 2 × | 10 × |\n|---|--:|--:|--:|--:|\n")
	for _, r := range rows {
		fmt.Fprintf(&b, "| %v | %d |", r.Sync, r.Nodes)
		for _, got := range r.Run {
			fmt.Fprintf(&b, " %.0f (≤ %.0f), %.2f |", got.Over, got.Bound, got.Ratio)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// CutTable renders the results with a partition.
func CutTable(rows []CutRow) string {
	var b strings.Builder
	b.WriteString("| Rule | Nodes | Load | Overshoot | Admitted ÷ ideal during the partition | 20 s after |\n|---|--:|--:|--:|--:|--:|\n")
	for _, r := range rows {
		fmt.Fprintf(&b, "| %s | %d | %g × | %.0f | %.2f | %.2f |\n", r.Rule, r.Nodes, r.Load, r.Run.Over, r.Run.InCut, r.Run.Healing)
	}
	return b.String()
}

// Part is the text between the markers of the page.
func Part(sync []SyncRow, cut []CutRow) string {
	return SyncTable(sync) + "\n<!-- accuracy:cut -->\n" + CutTable(cut)
}

// WriteTables replaces the tables in a page.
func WriteTables(path string, sync []SyncRow, cut []CutRow) error {
	return marked.Rewrite(path, "accuracy", Part(sync, cut))
}

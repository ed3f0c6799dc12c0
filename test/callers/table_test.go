//go:build root

package callers

import (
	"fmt"
	"slices"
	"strings"
	"sync"
)

// table adds up the results of both routes, for each row and client.
type table struct {
	mu    sync.Mutex
	rows  []string
	cells map[[2]string][2]uint64
}

// add enters a result, unless it belongs to no row.
func (t *table) add(row string, k *worker, got, of uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.cells == nil {
		t.cells = map[[2]string][2]uint64{}
	}
	if row != "" && !slices.Contains(t.rows, row) {
		t.rows = append(t.rows, row)
	}
	key := [2]string{row, k.name}
	t.cells[key] = [2]uint64{t.cells[key][0] + got, t.cells[key][1] + of}
}

func (t *table) format(kinds []kind) string {
	var b strings.Builder
	b.WriteString("| Scene |")
	for _, k := range kinds {
		fmt.Fprintf(&b, " %s |", k.name)
	}
	b.WriteString("\n|---|" + strings.Repeat("--:|", len(kinds)) + "\n")
	for _, row := range t.rows {
		fmt.Fprintf(&b, "| %s |", row)
		for _, k := range kinds {
			if cell, measured := t.cells[[2]string{row, k.name}]; measured {
				fmt.Fprintf(&b, " %d of %d |", cell[0], cell[1])
			} else {
				b.WriteString(" – |")
			}
		}
		b.WriteString("\n")
	}
	return b.String()
}

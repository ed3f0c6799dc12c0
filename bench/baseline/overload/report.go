package main

import (
	"fmt"
	"strings"

	"github.com/openclaw/clawd/bench/goal"
)

type cell struct {
	scene, candidate string
	nodes            int
}

// results has all trials of a run.
type results map[cell]*trial

func (r results) table(scenes []scene) string {
	var b strings.Builder
	b.WriteString("| Timely answers, % on one / three nodes |")
	for _, s := range scenes {
		fmt.Fprintf(&b, " %s |", s.name)
	}
	fmt.Fprintf(&b, "\n|---|%s\n", strings.Repeat("--:|", len(scenes)))
	for _, c := range candidates {
		fmt.Fprintf(&b, "| %s |", c.name)
		for _, s := range scenes {
			fmt.Fprintf(&b, " %.0f / %.0f |", 100*r[cell{s.name, c.name, 1}].part(), 100*r[cell{s.name, c.name, 3}].part())
		}
		b.WriteString("\n")
	}
	return b.String()
}

// goals judges the queue by the worse of both clusters.
func (r results) goals(scenes []scene) (goals []goal.Goal) {
	for _, s := range scenes {
		part := func(nodes int) float64 { return r[cell{s.name, fairQueue, nodes}].part() }
		ratio := func(nodes int) float64 { return part(nodes) / r[cell{s.name, fixedSlots, nodes}].part() }
		if s.leastRatio > 0 {
			goals = append(goals, goal.AtLeast(s.name+": queue ÷ fixed slots", min(ratio(1), ratio(3)), s.leastRatio, "%.2f"))
		} else {
			goals = append(goals, goal.AtLeast(s.name+": queue", 100*min(part(1), part(3)), 100*s.leastPart, "%.1f %%"))
		}
	}
	var sent, late float64
	for _, t := range r {
		sent += float64(t.sent)
		late += float64(t.late)
	}
	return append(goals, goal.AtMost(fmt.Sprintf("Calls that a busy machine delayed by %v", lateness), 100*late/sent, 1, "%.1f %%"))
}

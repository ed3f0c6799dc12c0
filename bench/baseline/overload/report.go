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

// goalOf judges a queue by the worse of both clusters.
func (r results) goalOf(scene, queue, label string, want target) []goal.Goal {
	part := func(nodes int) float64 { return r[cell{scene, queue, nodes}].part() }
	ratio := func(nodes int) float64 { return part(nodes) / r[cell{scene, fixedSlots, nodes}].part() }
	switch {
	case want.ratio > 0:
		return []goal.Goal{goal.AtLeast(scene+": "+label+" ÷ fixed slots", min(ratio(1), ratio(3)), want.ratio, "%.2f")}
	case want.part > 0:
		return []goal.Goal{goal.AtLeast(scene+": "+label, 100*min(part(1), part(3)), 100*want.part, "%.1f %%")}
	}
	return nil
}

func (r results) goals(scenes []scene) (goals []goal.Goal) {
	for _, s := range scenes {
		goals = append(goals, r.goalOf(s.name, fairQueue, "queue", s.stated)...)
	}
	for _, s := range scenes {
		goals = append(goals, r.goalOf(s.name, learningQueue, "learned slots", s.learned)...)
	}
	var sent, late float64
	for _, t := range r {
		sent += float64(t.sent)
		late += float64(t.late)
	}
	return append(goals, goal.AtMost(fmt.Sprintf("Calls that a busy machine delayed by %v", lateness), 100*late/sent, 1, "%.1f %%"))
}

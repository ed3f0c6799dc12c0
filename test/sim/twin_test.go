package sim

import (
	"slices"
	"strings"
	"testing"
)

// decisions runs a plan with a bound on the cells in memory, and returns its decisions.
func decisions(t *testing.T, p *Plan, residentCells int) (lines []string) {
	p.ResidentCells = residentCells
	result := Run(p, Options{Story: true})
	if result.Violation != nil {
		t.Fatalf("seed %d with %d cells: %v", p.Seed, residentCells, result.Violation)
	}
	for line := range strings.Lines(result.Story) {
		if strings.Contains(line, ": consume ") {
			lines = append(lines, line)
		}
	}
	return append(lines, "the end")
}

// A record has less than a cell, so the twins cannot agree in all schedules:
//
//   - It lacks the rates that the node has learnt of its peers. So the schedules have one node.
//     Package guarantee has twins of connected nodes.
//   - It is dated by the wall clock, and does not name its limit. So the clocks are steady, and the
//     policies stay.
//
// A failing disk counts its operations, and would fail the twins at different times.
func TestEvictionChangesNoDecision(t *testing.T) {
	omitted := []OpKind{OpClone, OpClockJump, OpPolicyPut, OpPolicyDelete, OpDiskFail, OpCorrupt}
	for seed, compared := uint64(1), 0; compared < 60; seed++ {
		p := NewPlan(seed)
		if p.Machines+p.Spares > 1 {
			continue
		}
		compared++
		p.Clocks[0].DriftPPM = 0
		p.Ops = slices.DeleteFunc(p.Ops, func(op Op) bool { return slices.Contains(omitted, op.Kind) })
		roomy, cramped := decisions(t, p, 1000), decisions(t, p, 1)
		for i := range min(len(roomy), len(cramped)) {
			if roomy[i] != cramped[i] {
				t.Errorf("seed %d:\nin memory: %sfrom disk: %s", seed, roomy[i], cramped[i])
				break
			}
		}
	}
}

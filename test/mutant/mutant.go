package mutant

import "slices"

// Mutant is one bug that may be planted.
type Mutant struct {
	Name string
	// Why describes the mistake.
	Why   string
	Edits []Edit
	// Breaks lists the invariants that may catch the bug. The first violation of a schedule must name one of them.
	Breaks []string
	// Seeds is the budget: how many schedules may pass until it is caught; 0 means
	// DefaultSeeds.
	Seeds int
	// Test names the test that must catch the bug if the simulator cannot, because it lacks Pebble or the feature:
	// "test/crash.TestCrashAtRandomPoints". Seeds is then the number of schedules or cases of that test.
	Test string
}

// DefaultSeeds is the budget of a bug that states none.
const DefaultSeeds = 2000

// Edit replaces text within one function.
type Edit struct {
	Func string // "internal/feature/replica.(*Replica).restamp", "crdt.Row.Join", "storage.New"
	Old  string // must occur exactly once in the function's body
	New  string
}

// Budget is how many schedules may pass until the bug is caught.
func (m *Mutant) Budget() int {
	if m.Seeds > 0 {
		return m.Seeds
	}
	return DefaultSeeds
}

// All lists the bugs in the order of the report. The number of a bug is its position, from 1.
func All() []Mutant {
	return slices.Concat(exchange, flushing, publishing, collection, folding, durability, registers, economics, limiting, elsewhere, onDisk,
		strictLimits, edgeNodes, administration, accidents, memberChanges, compactFormats)
}

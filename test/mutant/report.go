package mutant

import "slices"

// Catch is a schedule that violated an invariant.
type Catch struct {
	Seed      uint64
	Invariant string
	Detail    string
}

// Panicked replaces the name of the invariant if the replica panicked.
const Panicked = "panic"

// Failed replaces the name of the invariant if a named test failed.
const Failed = "test"

// Report is how a hunt ended.
type Report struct {
	Ran    int     // schedules
	Caught *Catch  // nil: the bug escaped
	Stray  []Catch // the first of each other invariant seen before
}

// Note takes one violation and reports whether the search has ended.
func (r *Report) Note(c Catch, breaks []string) (over bool) {
	if slices.Contains(breaks, c.Invariant) {
		r.Caught = &c
		return true
	}
	if !slices.ContainsFunc(r.Stray, func(s Catch) bool { return s.Invariant == c.Invariant }) {
		r.Stray = append(r.Stray, c)
	}
	return false
}

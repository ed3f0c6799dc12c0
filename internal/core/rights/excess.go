package rights

import (
	"slices"
)

// Overdivided reports whether the parts of the running budgets add up to more than the whole, and all
// members could divide them again. Two clusters that have merged each bring a whole division.
//
// Statements of different ages can count one seat twice, so the caller must confirm that they are current.
func (r *Rosters) Overdivided(wall int64) bool {
	const rounding = 1e-6
	var weight float64
	for s := range r.statements {
		if slices.Contains(r.gone, s.Node) {
			continue
		}
		isDividing := s.Division != r.own.Division || s.Redivide > s.Division
		if isDividing || !r.hasRights(s) {
			return false
		}
		weight += s.weight(wall)
	}
	return weight > 2+rounding // a weight covers two periods
}

package terms

import (
	"fmt"
	"strings"
)

// Status is what a run has left.
type Status struct {
	Budget Standing // the nearest one; without an Owner, there is none
	Share  int      // see Request.Plan
	Window *Window  // the fullest window of the plan, or nil
}

// Line returns the status in a few words.
func (s Status) Line() string {
	var parts []string
	if b := s.Budget; b.Owner != "" {
		parts = append(parts, fmt.Sprintf("%s of %s left%s", b.Money(b.Left()), b.Money(b.Amount), b.During()))
	}
	if s.Window != nil {
		parts = append(parts, fmt.Sprintf("plan at %.0f%% of %d%%", s.Window.Used, s.Share))
	}
	return strings.Join(parts, ", ")
}

// UsedPercent returns how near the run is to its first denial. A whole plan ends nothing while money is left, and spent money ends
// nothing while a plan covers the calls.
func (s Status) UsedPercent() float64 {
	var money float64
	if b := s.Budget; b.Owner != "" && !b.Refills() {
		money = 100 * (1 - float64(b.Left())/float64(max(b.Amount, 1)))
		if b.Amount <= SmallestBudget {
			money = 100
		}
	}
	if s.Window == nil {
		return money
	}
	plan := 100 * s.Window.Used / float64(s.Share)
	if s.Share == WholePlan {
		return min(plan, money)
	}
	return plan
}

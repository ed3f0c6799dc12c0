package terms

import (
	"fmt"
	"strings"

	"github.com/openclaw/clawd/rating"
)

// Status is what a run has left.
type Status struct {
	Budget BudgetState // the nearest one; without an Owner, there is none
	Share  int         // see Request.Plan
	Window *Window     // the fullest window of the plan, or nil
	Recent Recent
	// Estimated reports that the spent money rests on the price of another model.
	Estimated bool
}

// usable returns the money that calls can spend before the next hold no longer fits.
func (s Status) usable() rating.Nano { return max(s.Budget.Left()-s.Recent.NextHold(), 0) }

// FewCallsLeft reports whether the money ends within the calls that an agent needs to wrap up.
func (s Status) FewCallsLeft() bool {
	const calls = 4
	return s.Budget.Owner != "" && !s.Budget.Refills() && s.usable() < calls*s.Recent.Step()
}

// Line returns the status in a few words.
func (s Status) Line() string {
	var parts []string
	b := s.Budget
	hasOnlyPlan := s.Share > 0 && b.Amount <= SmallestBudget
	if b.Owner != "" && !hasOnlyPlan {
		parts = append(parts, fmt.Sprintf("%s of %s left%s", b.Money(b.Left()), b.Money(b.Amount), b.During()))
		if s.Estimated {
			parts[0] += " (estimated)"
		}
		if holdMatters := b.Left()-s.usable() > b.Left()/20; holdMatters {
			parts = append(parts, b.Money(s.usable())+" usable")
		}
	}
	if s.Window != nil {
		parts = append(parts, fmt.Sprintf("plan at %.0f%% of %d%%", s.Window.Used, s.Share))
	} else if s.Share > 0 {
		parts = append(parts, fmt.Sprintf("plan up to %d%%", s.Share))
	}
	return strings.Join(parts, ", ")
}

// UsedPercent returns how near the run is to its first denial. A whole plan ends nothing while money is left, and spent money ends
// nothing while a plan covers the calls.
func (s Status) UsedPercent() float64 {
	var money float64
	if b := s.Budget; b.Owner != "" && !b.Refills() {
		money = 100 * (1 - float64(s.usable())/float64(max(b.Amount, 1)))
		if b.Amount <= SmallestBudget {
			money = 100
		}
	}
	if s.Window == nil {
		return money
	}
	plan := 100 * s.Window.Used / float64(s.Share)
	if s.Share == WholePlan && s.Budget.Owner != "" {
		return min(plan, money)
	}
	return plan
}

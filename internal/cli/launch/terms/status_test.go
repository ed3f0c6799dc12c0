package terms

import (
	"math"
	"testing"

	"github.com/openclaw/clawd/rating"
)

func TestStatusAllowsForTheNextHold(t *testing.T) {
	const cent = rating.Unit / 100
	s := Status{Budget: BudgetState{Owner: "bot", Amount: 500 * cent, Spent: 250 * cent, Period: "day"}, Estimated: true}
	s.Recent = s.Recent.With(Cost{Charge: 80 * cent, Prompt: 80 * cent})
	if s.FewCallsLeft() {
		t.Error("the call that fills the cache counts as a usual call")
	}
	for _, c := range []Cost{{20 * cent, 100 * cent}, {20 * cent, 120 * cent}, {cent, cent}} {
		s.Recent = s.Recent.With(c)
	}
	if got, want := s.Line(), "$2.50 of $5.00 left today (estimated), $1.30 usable"; got != want {
		t.Errorf("the line is %q, want %q", got, want)
	}
	if math.Round(s.UsedPercent()) != 74 || !s.FewCallsLeft() {
		t.Errorf("%v%% are used, and few calls are left: %v", s.UsedPercent(), s.FewCallsLeft())
	}
}

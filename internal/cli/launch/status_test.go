package launch

import (
	"strings"
	"testing"

	"github.com/openclaw/clawd/internal/cli/launch/terms"
	"github.com/openclaw/clawd/rating"
)

const cent = rating.Nano(10_000_000)

func TestAdviceComesOnceForEachLevel(t *testing.T) {
	r := &run{told: map[string]int{}}
	for _, step := range []struct {
		spent          rating.Nano
		listener, want string
	}{
		{79, "main", ""},
		{81, "main", "80%"},
		{90, "main", ""},
		{90, "subagent", "80%"},
		{96, "main", "95%"},
		{99, "main", ""},
		{50, "main", ""}, // after a top-up
		{85, "main", "80%"},
	} {
		got := r.advice(terms.Status{Budget: terms.BudgetState{Owner: "bot", Amount: 100 * cent, Spent: step.spent * cent}}, step.listener)
		if !strings.Contains(got, step.want) || step.want == "" && got != "" {
			t.Errorf("at %d%%, %s is told %q, want %q", step.spent, step.listener, got, step.want)
		}
	}
	spent := terms.BudgetState{Owner: "bot", Amount: terms.SmallestBudget}
	for share, want := range map[int]float64{50: 80, 100: 40} {
		if got := (terms.Status{Budget: spent, Share: share, Window: &terms.Window{Used: 40}}).UsedPercent(); got != want {
			t.Errorf("a plan at 40%% of %d%% without money counts as %v%%, want %v%%", share, got, want)
		}
	}
}

package runreport

import (
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/cli/launch/terms"
	"github.com/openclaw/clawd/rating"
)

const cent = rating.Unit / 100

func TestEveryReportNamesWorkThatIsNotCapped(t *testing.T) {
	var uncapped Uncapped
	for route := range strings.FieldsSeq("a a b c d e f") {
		uncapped.Add(route)
	}
	report := Report{Calls: 7, Uncapped: uncapped}
	var document strings.Builder
	if err := report.WriteJSON(&document, nil); err != nil || !strings.Contains(document.String(), `"routes"`) {
		t.Errorf("got %s, %v", &document, err)
	}
	for _, text := range []string{report.Lines(time.Time{})[1], report.markdown(nil)} {
		if !strings.Contains(text, "7 calls may") || !strings.Contains(text, "not capped: a, b, c, d, e") || strings.Contains(text, ", f") {
			t.Errorf("got %s", text)
		}
	}
}

func TestClosingLineAddsUpAcrossMidnight(t *testing.T) {
	now := time.Date(2026, 1, 2, 0, 5, 0, 0, time.UTC)
	today := terms.BudgetState{Owner: "bot", Amount: 100 * cent, Spent: cent, Period: "day", Resets: now.Add(23*time.Hour + 55*time.Minute)}
	r := Report{Agent: "bot", Calls: 5, Spent: 5 * cent, Budget: today, SpansPeriods: true}
	if got, want := r.summary(now), "bot spent $0.05 in 5 calls of this run, and has spent $0.01 of $1.00 today; the budget starts again at 00:00"; got != want {
		t.Errorf("the line is %q, want %q", got, want)
	}
	r.Budget.Spent = 9 * cent // Another run has spent more since midnight.
	if got := r.summary(now); strings.Contains(got, "of it") {
		t.Errorf("the line is %q", got)
	}
}

package runstate

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/cli/launch/terms"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/filetree"
)

const cent = rating.Unit / 100

func TestSnapshotBeginsANewPeriod(t *testing.T) {
	now, dir := time.Now(), t.TempDir()
	limit := terms.BudgetState{Owner: "bot", Amount: 600 * cent, ToppedUp: 100 * cent, Spent: 450 * cent, Period: "day", Resets: now.Add(time.Hour)}
	text, _ := json.Marshal([]agentBudgetStates{{"bot", []terms.BudgetState{limit}}, {"idle", nil}})
	filetree.Write(t, dir, map[string]string{snapshotFile: string(text)})
	for at, want := range map[time.Time]string{now: "bot $1.50 of $6.00 left today", limit.Resets: "bot $5.00 of $5.00 left today"} {
		if got, err := Status(t.Context(), dir, nil, "", at); got != want || err != nil {
			t.Errorf("the status is %q (%v), want %q", got, err, want)
		}
	}
}

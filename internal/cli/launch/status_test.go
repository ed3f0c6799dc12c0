package launch

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/rating"
)

const cent = rating.Nano(10_000_000)

func TestClosingLineAddsUpAcrossMidnight(t *testing.T) {
	now := time.Date(2026, 1, 2, 0, 5, 0, 0, time.UTC)
	today := Standing{Owner: "bot", Amount: 100 * cent, Spent: cent, Period: "day", Resets: now.Add(23*time.Hour + 55*time.Minute)}
	r := Report{Agent: "bot", Calls: 5, Spent: 5 * cent, Budget: today, SpansPeriods: true}
	if got, want := r.summary(now), "bot spent $0.05 in 5 calls of this run, and has spent $0.01 of $1.00 today; the budget starts again at 00:00"; got != want {
		t.Errorf("the line is %q, want %q", got, want)
	}
	r.Budget.Spent = 9 * cent // Another run has spent more since midnight.
	if got := r.summary(now); strings.Contains(got, "of it") {
		t.Errorf("the line is %q", got)
	}
}

func TestSnapshotBeginsANewPeriod(t *testing.T) {
	now, dir := time.Now(), t.TempDir()
	limit := Standing{Owner: "bot", Amount: 600 * cent, ToppedUp: 100 * cent, Spent: 450 * cent, Period: "day", Resets: now.Add(time.Hour)}
	text, _ := json.Marshal([]agentStandings{{"bot", []Standing{limit}}, {"idle", nil}})
	writeFiles(t, dir, files{snapshotFile: string(text)})
	for at, want := range map[time.Time]string{now: "bot $1.50 of $6.00 left today", limit.Resets: "bot $5.00 of $5.00 left today"} {
		if got, err := StateStatus(t.Context(), dir, nil, "", at); got != want || err != nil {
			t.Errorf("the status is %q (%v), want %q", got, err, want)
		}
	}
}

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
		got := r.advice(status{budget: Standing{Owner: "bot", Amount: 100 * cent, Spent: step.spent * cent}}, step.listener)
		if !strings.Contains(got, step.want) || step.want == "" && got != "" {
			t.Errorf("at %d%%, %s is told %q, want %q", step.spent, step.listener, got, step.want)
		}
	}
	spent := Standing{Owner: "bot", Amount: smallestBudget}
	for share, want := range map[int]float64{50: 80, 100: 40} {
		if got := (status{budget: spent, share: share, window: &Window{Used: 40}}).usedPercent(); got != want {
			t.Errorf("a plan at 40%% of %d%% without money counts as %v%%, want %v%%", share, got, want)
		}
	}
}

func headerOf(prefix, fields string) http.Header {
	h := http.Header{}
	for name, value := range parseEnvironment(strings.Fields(fields)) {
		h.Set(prefix+name, value)
	}
	return h
}

func TestHeadersOfPlans(t *testing.T) {
	const claude, codex = "anthropic-ratelimit-unified-", "x-codex-"
	for _, tc := range []struct {
		prefix, fields string
		covered        bool
	}{
		{claude, "status=allowed 5h-utilization=0.2 7d-utilization=0.57", true},
		{claude, "status=allowed 5h-utilization=0.2 overage-status=allowed", true},
		{claude, "status=rejected 5h-utilization=1 overage-status=allowed_warning", false},
		{claude, "status=allowed 5h-utilization=0.2 overage-in-use=true", false},
		{claude, "status=allowed overage-in-use=true", false},
		{claude, "status=allowed 5h-usage=0.2", false},
		{claude, "5h-utilization=NaN 7d-utilization=-1", false},
		{codex, "primary-used-percent=12.5 primary-window-minutes=300", true},
		{codex, "secondary-used-percent=0 secondary-window-minutes=10080", true},
		{codex, "primary-used-percent=5 primary-window-minutes=300 secondary-used-percent=100 secondary-window-minutes=10080", false},
		{codex, "primary-used-percent=0 primary-window-minutes=0", false},
	} {
		if r := readPlanHeaders(headerOf(tc.prefix, tc.fields), time.Now()); r.covered() != tc.covered {
			t.Errorf("%s is read as %+v", tc.fields, r)
		}
	}
}

func FuzzWindowsAreBounded(f *testing.F) {
	f.Add("0.57", "1767225600", "300")
	f.Add("Inf", "9e99", "0.1")
	now := time.Unix(1767220000, 0)
	f.Fuzz(func(t *testing.T, used, reset, minutes string) {
		h := http.Header{
			"Anthropic-Ratelimit-Unified-5h-Utilization": {used}, "Anthropic-Ratelimit-Unified-5h-Reset": {reset},
			"X-Codex-Primary-Used-Percent": {used}, "X-Codex-Primary-Reset-At": {reset}, "X-Codex-Primary-Window-Minutes": {minutes},
		}
		for _, w := range readPlanHeaders(h, now).windows {
			if _, err := json.Marshal(w); err != nil || w.Used < 0 || !w.Resets.After(now) || w.Resets.Sub(now) > longestWindow {
				t.Errorf("the window is %+v: %v", w, err)
			}
		}
	})
}

func TestPlanIsProbedAgainWhenItsWindowHasReset(t *testing.T) {
	now := time.Now()
	full := Window{Name: "5h", Used: 100, Resets: now.Add(time.Minute)}
	s := planState{Models: map[string]coverage{}}
	s.learn(reading{windows: []Window{full, {Name: "7d", Used: 30, Resets: now.Add(time.Hour)}}, paid: true}, "m", true, now)
	if got := s.Models["m"]; got.Covered || !got.Until.Equal(full.Resets) || s.fullest(full.Resets).Name != "7d" {
		t.Errorf("after a paid call, the state is %+v", s)
	}
}

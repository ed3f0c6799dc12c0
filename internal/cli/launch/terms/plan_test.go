package terms

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/cli/launch/environ"
)

func headerOf(prefix, fields string) http.Header {
	h := http.Header{}
	for name, value := range environ.Parse(strings.Fields(fields)) {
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
		if r := ReadPlanHeaders(headerOf(tc.prefix, tc.fields), time.Now()); r.Covered() != tc.covered {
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
		for _, w := range ReadPlanHeaders(h, now).Windows {
			if _, err := json.Marshal(w); err != nil || w.Used < 0 || !w.Resets.After(now) || w.Resets.Sub(now) > longestWindow {
				t.Errorf("the window is %+v: %v", w, err)
			}
		}
	})
}

func TestPlanIsProbedAgainWhenItsWindowHasReset(t *testing.T) {
	now := time.Now()
	full := Window{Name: "5h", Used: 100, Resets: now.Add(time.Minute), Seen: now}
	s := PlanState{Models: map[string]coverage{}}
	s.Learn(Reading{Windows: []Window{full, {Name: "7d", Used: 30, Resets: now.Add(time.Hour), Seen: now}}, Paid: true}, "m", true, now)
	if got := s.Models["m"]; got.Covered || !got.Until.Equal(full.Resets) || s.Fullest("m", full.Resets).Name != "7d" {
		t.Errorf("after a paid call, the state is %+v", s)
	}
}

func TestAReadingThatDeniesIsRenewedAndExpires(t *testing.T) {
	start := time.Now()
	plans := Plans{Dir: t.TempDir()}
	full := Window{Name: "7d_oi", Used: 100, Resets: start.Add(100 * time.Hour), Seen: start}
	plans.Update("a", func(s *PlanState) { s.Learn(Reading{Windows: []Window{full}, Paid: true}, "fable", true, start) })
	const list = `{"limits":[{"percent":%d,"scope":{"model":{"display_name":"Fable"}}},{"percent":100,"scope":null}]}`
	for _, step := range []struct {
		after         time.Duration
		model, answer string
		asks, denies  bool
	}{
		{time.Minute, "fable", "", false, true},
		{3 * time.Minute, "sonnet", "", false, false},
		{3 * time.Minute, "fable", "an error", true, true},
		{4 * time.Minute, "fable", "", false, true},
		{5 * time.Hour, "fable", `{"seven_day":{}}`, true, false}, // One call finds out.
		{6 * time.Hour, "fable", fmt.Sprintf(list, 100), true, true},
		{7 * time.Hour, "fable", fmt.Sprintf(list, 0), true, false},
	} {
		now, asked := start.Add(step.after), false
		w := plans.Current("a", step.model, WholePlan, now, func() []Window {
			asked = true
			return ReadLimits([]byte(step.answer), now)
		}).Fullest(step.model, now)
		if denies := w != nil && w.Used >= WholePlan; asked != step.asks || denies != step.denies {
			t.Errorf("%+v: asked %v, and the window is %+v", step, asked, w)
		}
	}
	if models := plans.Load("a").Models; len(models) > 0 {
		t.Errorf("after the reset, these answers still count: %v", models)
	}
}

func FuzzListedWindowsAreBounded(f *testing.F) {
	f.Add(`{"five_hour":{"utilization":3,"resets_at":"2026-01-01T01:00:00.5+00:00"},"seven_day":{"utilization":0,"resets_at":null}}`)
	f.Add(`{"rate_limit":{"primary_window":{"used_percent":9,"limit_window_seconds":18000,"reset_at":9000000000000000000}}}`)
	now := time.Unix(1767220000, 0)
	f.Fuzz(func(t *testing.T, text string) {
		for _, w := range ReadLimits([]byte(text), now) {
			if w.Used < 0 || !w.Resets.After(now) || w.Resets.Sub(now) > longestWindow {
				t.Errorf("the window is %+v", w)
			}
		}
	})
}

package terms

import (
	"encoding/json"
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
	full := Window{Name: "5h", Used: 100, Resets: now.Add(time.Minute)}
	s := PlanState{Models: map[string]coverage{}}
	s.Learn(Reading{Windows: []Window{full, {Name: "7d", Used: 30, Resets: now.Add(time.Hour)}}, Paid: true}, "m", true, now)
	if got := s.Models["m"]; got.Covered || !got.Until.Equal(full.Resets) || s.Fullest(full.Resets).Name != "7d" {
		t.Errorf("after a paid call, the state is %+v", s)
	}
}

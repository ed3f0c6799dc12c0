package service

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
)

// runner is an agent that may spend $0.50 in each run, and $1.20 in a month. A token costs a cent.
type runner struct {
	restUser
	t *testing.T
}

func newRunner(t *testing.T) runner {
	r := runner{newVirtualUser(t, thousandAnHour), t}
	r.expect(http.StatusCreated, http.MethodPut, "/v1/prices/m", map[string]any{"currency": "USD", "input_per_million": "10000"})
	r.expect(http.StatusCreated, http.MethodPut, "/v1/policies/bot", map[string]any{"limits": []any{
		map[string]any{"name": "run", "unit": "money", "capacity": "0.50", "per_run": true},
		map[string]any{"name": "month", "unit": "money", "capacity": "1.20", "window": map[string]any{"unit": "month"}},
	}})
	return r
}

func (r runner) expect(status int, method, path string, body any) string {
	r.t.Helper()
	resp := r.exchange(method, path, body)
	if resp.Code != status {
		r.t.Fatalf("%s %s: status %d, want %d: %s", method, path, resp.Code, status, resp.Body)
	}
	return resp.Body.String()
}

// spend makes a model call of a run, and returns the answer to its reservation.
func (r runner) spend(run, tag string, cents int) (d client.HoldDecision) {
	r.t.Helper()
	_, d = call[client.HoldDecision](r.restUser, http.MethodPost, "/v1/agents/bot/reservations", map[string]any{
		"session": run, "call": map[string]any{"model": "m", "input_tokens": cents},
	})
	if d.Allowed {
		r.expect(http.StatusOK, http.MethodPost, "/v1/reservations/"+d.ID+"/settle", map[string]any{
			"usage": map[string]any{"model": "m", "input_tokens": cents, "session": run, "tag": tag},
		})
	}
	return d
}

func TestARunGetsItsBudgetOnceAlsoAcrossMidnight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRunner(t)
		<-time.After(23 * time.Hour)
		if d := r.spend("first", "", 30); !d.Allowed {
			t.Fatalf("%+v", d)
		}
		<-time.After(2 * time.Hour)
		if d := r.spend("first", "search", 15); !d.Allowed {
			t.Fatalf("%+v", d)
		}
		const denial = "the run first of bot has used up its budget: limit bot/run has $0.05 of $0.50 left, and the call may use $0.10; " +
			"a run gets its budget only once"
		if d := r.spend("first", "", 10); d.Allowed || d.Detail != denial || d.ResetMS != 0 {
			t.Errorf("%+v", d)
		}
		if d := r.spend("second", "", 50); !d.Allowed {
			t.Errorf("another run: %+v", d)
		}
		if d := r.spend("third", "", 30); d.Allowed || !strings.Contains(d.Detail, "limit bot/month") {
			t.Errorf("a run beyond the budget of its agent: %+v", d)
		}

		_, s := call[wire.Statement](r.restUser, http.MethodGet, "/v1/agents/bot/usage?session=first&group_by=tag", nil)
		if got := fmt.Sprint(s.Total, len(s.Items), s.Items[1].Tag, s.Items[1].Amount, s.Items[1].Session); got != "0.45 2search0.15" {
			t.Errorf("the statement of a run has %s", got)
		}
	})
}

func TestOnlyACallThatALimitPerRunCountsNeedsASession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRunner(t)
		r.expect(http.StatusOK, http.MethodPost, "/v1/agents/bot/consume", nil)
		refusal := r.expect(http.StatusBadRequest, http.MethodPost, "/v1/agents/bot/reservations",
			map[string]any{"call": map[string]any{"model": "m", "input_tokens": 1}})
		if !strings.Contains(refusal, "limit bot/run is per run") {
			t.Error(refusal)
		}
	})
}

func TestALimitPerRunHasNoOtherPeriodAndIsNotStrict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRunner(t)
		for member, value := range map[string]any{
			"mode": "strict", "scope": "agent", "prepaid": true, "rollover": "1", "refill_rate": "1", "unit": "concurrency",
			"window": map[string]any{"unit": "day", "zone": "Asia/Tokyo"},
		} {
			limit := map[string]any{"name": "run", "unit": "money", "capacity": "1", "per_run": true, member: value}
			r.expect(http.StatusBadRequest, http.MethodPut, "/v1/policies/other", map[string]any{"limits": []any{limit}})
		}
		// Release 0.10.0 needs the scope and the window to enforce the limit.
		if stored := r.expect(http.StatusOK, http.MethodGet, "/v1/policies/bot", nil); !strings.Contains(stored, `"scope":"session"`) ||
			!strings.Contains(stored, `"window":{"unit":"day"}`) {
			t.Error(stored)
		}
	})
}

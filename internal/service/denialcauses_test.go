package service

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cluster/denial"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

func TestExplanationAndMetricHaveTheCauseOfEachDenial(t *testing.T) {
	t.Parallel()
	budget := func(amount string) string { return `"limits":[` + strictBudget(amount, "") + `]` }
	const output = `"limits":[{"name":"out","unit":"output_tokens","capacity":1500,"window":{"unit":"day"}}]`
	call := client.ModelCall{Model: "m", InputTokens: 1000, MaxOutputTokens: 1000} // $0.03
	open := func(c *capped) { c.hold(client.HoldRequest{Call: &call}) }
	finish := func(c *capped) {
		usage := &client.HoldUsage{Model: "m", Usage: rating.Usage{InputTokens: 1000, OutputTokens: 1000}}
		must(c.cl.Holds.SettleWith(c.t.Context(), c.hold(client.HoldRequest{Call: &call}).ID, client.Settlement{Usage: usage}))
	}
	stop := func(c *capped) {
		must(c.service.StopAgent(c.t.Context(), api.DefaultTenant, wire.Stop{Agent: "default", Reason: "a loop"}))
	}
	scenes := map[string]struct {
		policy string
		before func(*capped)
		call   client.ModelCall
	}{
		"rate":      {`"capacity":3000,"refill_rate":1,"interval_seconds":60`, finish, call},
		"budget":    {output, finish, call},
		"holds":     {budget("0.05"), open, call},
		"too_large": {budget("0.001"), nil, call},
		"max_holds": {budget("5") + `,"max_holds":1`, open, call},
		"max_money": {budget("5"), nil, client.ModelCall{Model: "m", InputTokens: 1000, MaxMoney: 1}},
		"stopped":   {budget("5"), stop, call},
		"model":     {budget("5") + `,"allowed_models":["other"]`, nil, call},
		"unpriced":  {budget("5"), nil, client.ModelCall{Model: "brand-new"}},
		"unbounded": {budget("5"), nil, client.ModelCall{Model: "m", Unbounded: "a tool"}},
	}
	// See denialcauses_test.go and maximums_test.go of package node.
	needANode := []string{"rights", "pool", "queue", "max_sessions", "max_inline", "quota", "uncovered"}
	for cause, row := range denial.Rows {
		if row.Name == "" || slices.Contains(needANode, row.Name) {
			continue
		}
		scene, found := scenes[row.Name]
		if !found {
			t.Fatalf("the cause %s has no scene", row.Name)
		}
		synctest.Test(t, func(t *testing.T) {
			c := newCapped(t, strictBudget("5", ""))
			c.storeBudgetPolicy("own", `{"match":"def*",`+scene.policy+`}`)
			if scene.before != nil {
				scene.before(c)
			}
			d, err := c.cl.Holds.CreateWithin(t.Context(), "default", 0, client.HoldRequest{Call: &scene.call})
			told := fmt.Sprint(d.Detail, err)
			x := c.explanation("default", "")
			last := x.LastDenial
			if d.Cause != row.Wire || last == nil || last.Cause != row.Name {
				t.Fatalf("%s: the caller gets %q, %s; the explanation has %+v", row.Name, d.Cause, told, last)
			}
			why := strings.Join(x.Why, " ")
			if last.Detail == "" || !strings.Contains(told, last.Detail) || !strings.Contains(why, last.Detail) {
				t.Errorf("%s: the caller was told %q, and the explanation says %q", row.Name, told, why)
			}
			if last.Passes != nil && *last.Passes {
				t.Errorf("%s: the call is said to pass", row.Name)
			}
			if n := testutil.ToFloat64(c.service.Telemetry.DeniedByCause[cause]); n != 1 {
				t.Errorf("%s: the metric counts %v", row.Name, n)
			}
		})
	}
}

func TestADenialAllocatesNothing(t *testing.T) {
	s := newServiceWith(t, ratelimit.Policy{Name: "default", Capacity: 1, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(86400)})
	q := &ratelimit.Request{Tenant: api.DefaultTenant, Agent: "bot", Session: "s", ModelName: "m", Tokens: ratelimit.Token}
	call, ctx := &api.Call{Request: q}, t.Context()
	if err := s.Admit(ctx, call); err != nil {
		t.Fatal(err)
	}
	if n := testing.AllocsPerRun(100, func() { _ = s.Admit(ctx, call) }); n != 0 || call.Answer.Decision.Cause != ratelimit.CauseRate {
		t.Errorf("%v allocations for %+v", n, call.Answer.Decision)
	}
}

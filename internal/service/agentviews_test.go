package service

import (
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// TestAllViewsAgreeWithTheDecision consumes until each kind of limit denies, and then compares every view of the agent
// with the decisions.
func TestAllViewsAgreeWithTheDecision(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slow := ratelimit.Whole(1_000_000)
		u := newVirtualUser(t, ratelimit.Policy{Name: "default", Capacity: 7, RefillRate: 1, IntervalSeconds: slow})
		whole := ratelimit.WholeQuantity
		day := ratelimit.Terms{Window: &ratelimit.Window{Unit: ratelimit.Daily}}
		for _, p := range []wire.Policy{
			{Name: "stored", Capacity: 5, RefillRate: 1, IntervalSeconds: slow},
			{Name: "several", Capacity: 100, RefillRate: 1, IntervalSeconds: slow, Limits: []ratelimit.LimitSpec{{Name: "daily", Capacity: whole(4), Terms: day}}},
			{Name: "money", Limits: []ratelimit.LimitSpec{{Name: "spend", Unit: ratelimit.Money, Capacity: whole(3), Terms: day}}},
			{Name: "calls", Limits: []ratelimit.LimitSpec{{Name: "open", Unit: ratelimit.Concurrency, Capacity: whole(2)}}},
		} {
			if _, err := u.service.Admin.PutPolicy(t.Context(), api.DefaultTenant, p, api.Condition{}); err != nil {
				t.Fatal(err)
			}
		}
		const (
			token  = `{}`
			inline = `{"policy":{"capacity":6,"refill_rate":6,"interval_seconds":86400}}`
			dollar = `{"amounts":{"tokens":0,"money":"1"}}`
		)
		for _, c := range []struct {
			agent, body, query string
			grants             int64
			policy             string // that decides
			source             string
			free               bool // plain calls pass all the same
		}{
			{"nobody", token, "?tokens=1", 7, "default", ratelimit.SourceDefault, false},
			{"stored", token, "?tokens=1", 5, "stored", ratelimit.SourceExact, false},
			{"brings", inline, "?tokens=1", 6, "inline", ratelimit.SourceInline, false},
			{"several", token, "?tokens=1", 4, "several", ratelimit.SourceExact, false},
			{"money", dollar, "?money=1", 3, "money", ratelimit.SourceExact, false},
			{"calls", `{"tokens":1}`, "?tokens=1", 2, "calls", ratelimit.SourceExact, true},
		} {
			path, answers := "/v1/agents/"+c.agent+"/consume", map[int]int64{}
			if c.agent == "calls" {
				path = "/v1/agents/calls/reservations"
			}
			u.service.Telemetry.TopAgents.Add(api.DefaultTenant, c.agent, 1) // as the flush of a node does
			for left := c.grants; left >= 0; left-- {
				status, header, limit := u.decision(path, c.body)
				answers[status]++
				if name, _, _ := strings.Cut(header, ";"); name != strconv.Quote(c.policy) && !strings.HasPrefix(name, `"`+c.policy+"/") {
					t.Errorf("RateLimit-Policy is %s, want %s", header, c.policy)
				}
				denied := left == 0
				x := u.explanation(c.agent, c.query)
				if a := x.State; a.Policy.Name != c.policy || a.PolicySource != c.source || a.Level != max(left-1, 0) || a.Limit != limit || *a.WouldAllow != (left > 1 || c.free) {
					t.Errorf("after call %d, %v: %s (%s) has %d of %d left, would allow %v", c.grants-left+1, status, a.Policy.Name, a.PolicySource, a.Level, a.Limit, *a.WouldAllow)
				}
				if denied && (x.LastDenial == nil || x.LastDenial.Passes == nil || *x.LastDenial.Passes) {
					t.Errorf("the last denial of %s is %+v", c.agent, x.LastDenial)
				}
				_, list := call[wire.AgentList](u, http.MethodGet, "/v1/agents?prefix="+c.agent, nil)
				_, top := call[wire.AgentList](u, http.MethodGet, "/v1/agents?top=50", nil)
				for _, s := range append(list.Agents, top.Agents...) {
					if s.Agent == c.agent && (s.Policy != c.policy || s.Level != max(left-1, 0) || s.Limit != limit) {
						t.Errorf("a list shows %+v", s)
					}
				}
			}
			if answers[http.StatusTooManyRequests] != 1 {
				t.Errorf("%s got %v, want one denial", c.agent, answers)
			}
		}
	})
}

func TestACallerCannotReplaceAStoredLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		u := newVirtualUser(t, thousandAnHour)
		store := func(inline string) {
			t.Helper()
			p := wire.Policy{Name: "bots", Match: "bot:*", Capacity: 5, RefillRate: ratelimit.Whole(5), IntervalSeconds: ratelimit.Whole(86400), InlineMode: inline}
			if _, err := u.service.Admin.PutPolicy(t.Context(), api.DefaultTenant, p, api.Condition{}); err != nil {
				t.Fatal(err)
			}
		}
		const path, own = "/v1/agents/bot:1/consume", `{"tokens":3,"policy":{"capacity":1000,"refill_rate":1000,"interval_seconds":1}}`
		store(ratelimit.InlinePolicy)
		for i, want := range []int{http.StatusOK, http.StatusTooManyRequests} {
			if status, policy, limit := u.decision(path, own); status != want || !strings.HasPrefix(policy, `"bots"`) || limit != 5 {
				t.Errorf("call %d: %d by %s, limit %d; want %d by the stored policy", i, status, policy, limit, want)
			}
		}
		words := strings.Join(u.explanation("bot:1", "").Why, "\n")
		if want := "2 calls sent a limit of 1000 tokens, with a refill of 1000 every 1 s. This node ignored it"; !strings.Contains(words, want) {
			t.Errorf("the reasons do not say %q:\n%s", want, words)
		}
		store(ratelimit.InlineRequest)
		if status, policy, _ := u.decision(path, own); status != http.StatusOK || !strings.HasPrefix(policy, `"inline"`) {
			t.Errorf("with inline: request: %d by %s", status, policy)
		}
		x := u.explanation("bot:1", "")
		if len(x.Policies) != 2 || x.Policies[0].Name != "inline" || !x.Policies[0].InForce || x.Policies[1].InForce {
			t.Errorf("policies: %+v", x.Policies)
		}
		if applied, ignored := testutil.ToFloat64(u.service.Telemetry.InlineApplied), testutil.ToFloat64(u.service.Telemetry.InlineIgnored); applied != 1 || ignored != 2 {
			t.Errorf("metrics: %v applied, %v ignored", applied, ignored)
		}
	})
}

// decision makes a call and returns its status, which policy decided, and the limit.
func (u restUser) decision(path, body string) (status int, policy string, limit int64) {
	response := u.exchange(http.MethodPost, path, json.RawMessage(body))
	var d wire.Decision
	must(0, json.Unmarshal(response.Body.Bytes(), &d))
	return response.Code, response.Header().Get("RateLimit-Policy"), d.Limit
}

package service

import (
	"encoding/json"
	"testing"
	"testing/synctest"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/ratelimit"
)

func TestARefundGivesATeamNoMoreThanItsAgentTook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		for _, text := range []string{
			`{"name":"team","limits":[{"name":"month","capacity":1000,"window":{"unit":"month"}}]}`,
			`{"name":"members","match":"*","parent":"team"}`,
		} {
			var p ratelimit.Policy
			if err := json.Unmarshal([]byte(text), &p); err != nil {
				t.Fatal(err)
			}
			must(s.Admin.PutPolicy(t.Context(), api.DefaultTenant, p, api.Condition{}))
		}
		tokens := func(agent string, n int64) *ratelimit.Request {
			return &ratelimit.Request{Tenant: api.DefaultTenant, Agent: agent, Tokens: n * ratelimit.Token}
		}
		must(s.Consume(t.Context(), tokens("other", 900), nil))
		must(s.Consume(t.Context(), tokens("bot", 1), nil))
		for range 2 {
			if r := must(s.Refund(t.Context(), tokens("bot", 900), nil)); r.Remaining != 100 {
				t.Errorf("the team has %d tokens left, want 100", r.Remaining)
			}
		}
	})
}

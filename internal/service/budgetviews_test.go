package service

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

const monthlyMoney = `{"name":"money","unit":"money","window":{"unit":"month"},"capacity":`

// april returns a day in the first April of virtual time.
func april(day int) time.Time { return time.Date(2000, time.April, day, 0, 0, 0, 0, time.UTC) }

// withAprilBudget starts a service on 11 April. The agent "bot" has 3000 tokens a month, and a warning at half of them.
func withAprilBudget(t *testing.T) restUser {
	t.Helper()
	<-time.After(time.Until(april(11)))
	u := newVirtualUser(t, thousandAnHour)
	u.storeBudgetPolicy("bot", `{"capacity":3000,"window":{"unit":"month"},"warn_at":[0.5]}`)
	return u
}

func (u restUser) storeBudgetPolicy(name, policy string) {
	u.t.Helper()
	u.divideStrictLimits()
	u.send(http.StatusCreated, "PUT policies/"+name, policy)
}

func (u restUser) spendMoney(agent, money string) (int, wire.Denial) {
	u.t.Helper()
	return call[wire.Denial](u, http.MethodPost, "/v1/agents/"+agent+"/consume", json.RawMessage(`{"amounts":{"money":"`+money+`"}}`))
}

// budgetsOf follows the pages of a list, and returns each budget as OWNER USED/LIMIT.
func (u restUser) budgetsOf(query string) string {
	u.t.Helper()
	var all []string
	for after := ""; ; {
		status, page := call[wire.BudgetList](u, http.MethodGet, "/v1/budgets?"+query+"&after="+url.QueryEscape(after), nil)
		if status != http.StatusOK {
			u.t.Fatalf("%s: %d", query, status)
		}
		for _, b := range page.Budgets {
			all = append(all, fmt.Sprintf("%s %s/%s", b.Owner, b.Used, b.Limit))
		}
		if after = page.Next; after == "" {
			return strings.Join(all, ", ")
		}
	}
}

func TestBudgetsOfAgentsAndTeamsAreListed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		u := withAprilBudget(t)
		u.storeBudgetPolicy("research", `{"limits":[`+monthlyMoney+`"300"}]}`)
		u.storeBudgetPolicy("members", `{"match":"research-*","parent":"research","limits":[`+monthlyMoney+`"200"}]}`)
		u.spendMoney("research-ada", "200")
		u.spendMoney("research-a:b", "21.5")
		u.consume("no-budget", 1)
		_, team := call[wire.Explanation](u, http.MethodGet, "/v1/agents/research/explain", nil)
		if want := `The team "research" has used $221.50 of its budget "money" of $300.00, and has $78.50 left.`; !strings.HasPrefix(team.Why[0], want) {
			t.Errorf("the team is explained as %q", team.Why)
		}
		for query, want := range map[string]string{
			"limit=1":              "bot 0/3000, research 221.5/300, research-a:b 21.5/200, research-ada 200/200",
			"limit=3":              "bot 0/3000, research 221.5/300, research-a:b 21.5/200, research-ada 200/200",
			"sort=nearest&limit=1": "research-ada 200/200, research 221.5/300, research-a:b 21.5/200, bot 0/3000",
			"unit=tokens":          "bot 0/3000",
			"policy=members":       "research-a:b 21.5/200, research-ada 200/200",
			"agent=research":       "research 221.5/300",
			"agent=research-new":   "research 221.5/300, research-new 0/200",
		} {
			if got := u.budgetsOf(query); got != want {
				t.Errorf("%s: got %s, want %s", query, got, want)
			}
		}
		scoped, err := u.service.Admin.ListBudgets(t.Context(), &api.BudgetQuery{Tenant: api.DefaultTenant, Limit: 10, Reaches: func(agent string) bool {
			return agent == "research-ada" || agent == "research"
		}})
		if err != nil || len(scoped.Budgets) != 1 || !scoped.Budgets[0].Exhausted || scoped.Budgets[0].Currency != "USD" {
			t.Errorf("a scope sees %+v, %v", scoped, err)
		}
		if _, d := u.spendMoney("research-ada", "0.0075"); d.Detail != "$0.0075 asked, $0.00 of $200.00 left" {
			t.Errorf("the denial says %q", d.Detail)
		}
		for body, want := range map[string]string{
			`{"id":"1","owner":"no-budget","amount":1}`:        "has no budget of its own",
			`{"id":"1","owner":"bot","amount":1.5}`:            "must be a whole number of tokens",
			`{"id":"1","owner":"research","amount":0}`:         "other than 0",
			`{"id":"1","owner":"research","amount":-1}`:        "has only $0.00 of them",
			`{"id":"1","owner":"bot","amount":1,"name":"own"}`: `has no budget "own"`,
		} {
			if _, p := call[wire.Problem](u, http.MethodPost, "/v1/budgets/top-ups", json.RawMessage(body)); !strings.Contains(p.Detail, want) {
				t.Errorf("%s: %q", body, p.Detail)
			}
		}
	})
}

func TestCallsOfModelsMeetTopUpsAndLimitsForModels(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		u := withAprilBudget(t)
		for _, model := range []string{"large", "small"} {
			if _, _, err := u.service.PutPrice(t.Context(), api.DefaultTenant, wire.Price{Model: model, Currency: "EUR", InputPerMillion: rating.Unit}); err != nil {
				t.Fatal(err)
			}
		}
		u.storeBudgetPolicy("a", `{"mode":"strict","limits":[`+monthlyMoney+`"1","models":["large"]}]}`)
		expect := func(model, want string) {
			t.Helper()
			body := json.RawMessage(`{"call":{"model":"` + model + `","input_tokens":2000000,"no_output":true}}`)
			if _, got := call[json.RawMessage](u, http.MethodPost, "/v1/agents/a/reservations", body); !strings.Contains(string(got), want) {
				t.Errorf("%s: want %s in %s", model, want, got)
			}
		}
		expect("small", `"allowed":true`)
		expect("without-a-price", `"allowed":true`)
		expect("large", "limit a/money allows 1.00 EUR")
		if _, err := u.service.Admin.TopUp(t.Context(), api.DefaultTenant, "", wire.TopUpRequest{ID: "1", Owner: "a", Amount: "2"}); err != nil {
			t.Fatal(err)
		}
		expect("large", `"allowed":true`)
		expect("large", `"cause":"holds"`)
	})
}

func TestTheForecastFollowsTheRecentRate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		u := withAprilBudget(t)
		for _, step := range []struct {
			day    int
			tokens int64
			until  int // 0: the budget lasts
		}{{11, 500, 11}, {13, 500, 17}, {15, 1000, 16}, {17, 10, 18}, {20, 10, 0}} {
			<-time.After(time.Until(april(step.day)))
			u.consume("bot", step.tokens)
			_, x := call[wire.Explanation](u, http.MethodGet, "/v1/agents/bot/explain", nil)
			day := time.UnixMilli(int64(x.State.Limits[0].ExhaustedAt)).UTC().Add(time.Minute).Truncate(24 * time.Hour)
			said := strings.Contains(strings.Join(x.Why, ""), "At the average spending of the last ")
			if said != (step.until > 0) || said && !day.Equal(april(step.until)) {
				t.Errorf("%+v: %v, %q", step, day, x.Why)
			}
		}
	})
}

// A budget that was raised or reset warns again in the same period.
func TestAChangedBudgetWarnsAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		u := newVirtualUser(t, thousandAnHour)
		limit := func(capacity int) {
			t.Helper()
			policy := map[string]any{"capacity": capacity, "window": map[string]any{"unit": "month"}, "warn_at": []float64{0.8}}
			if status, p := call[wire.Problem](u, http.MethodPut, "/v1/policies/w", policy); status/100 != 2 {
				t.Fatalf("the policy: %d %+v", status, p)
			}
		}
		warning := func(left int64) {
			t.Helper()
			_, w := call[wire.LimitWarning](u, http.MethodGet, "/v1/kv/clawd%2Fwarnings%2Fw%2Fcapacity%2Fw", nil)
			if got := int64(w.Limit.Remaining / ratelimit.WholeQuantity(1)); got != left {
				t.Errorf("the warning says that %d of %v are left, want %d", got, w.Limit.Limit, left)
			}
		}
		take := func(tokens int64) {
			t.Helper()
			if !u.consume("w", tokens) {
				t.Fatal("denied")
			}
		}
		limit(100)
		take(85)
		warning(15)
		limit(1000)
		take(5)
		warning(15) // less than 0.8 is used
		take(800)
		warning(110)
		take(10)
		warning(110)                   // once
		<-time.After(time.Millisecond) // a warning from the instant of a reset counts as following it
		if status, _ := call[wire.ResetResponse](u, http.MethodPost, "/v1/agents/w/reset", nil); status != http.StatusOK {
			t.Fatalf("reset: %d", status)
		}
		take(850)
		warning(150)
	})
}

package service

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

func tokenBudget(name string, capacity int, window string) string {
	return fmt.Sprintf(`{"name":%q,"capacity":%d,"window":{"unit":%q}}`, name, capacity, window)
}

// seller has the plans free, for the customers c:*, and pro. Its time begins on 1 January 2000.
type seller struct{ restUser }

func sell(t *testing.T, free, pro string, test func(u seller)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		u := seller{newVirtualUser(t, thousandAnHour)}
		u.divideStrictLimits()
		u.send(201, "PUT policies/free", `{"match":"c:*","limits":[`+free+`]}`)
		u.send(201, "PUT policies/pro", `{"limits":[`+pro+`]}`)
		test(u)
	})
}

// move assigns c:1, or unassigns it for "", and checks what its limits have left.
func (u seller) move(body, left string) {
	u.t.Helper()
	if body == "" {
		u.send(200, "DELETE agents/c:1/policy", "")
	} else {
		u.send(200, "PUT agents/c:1/policy", body)
	}
	u.wantLeft("c:1", left)
}

func (u seller) use(tokens int64) {
	u.t.Helper()
	if !u.consume("c:1", tokens) {
		u.t.Fatalf("%d tokens are denied", tokens)
	}
}

func (u seller) after(days time.Duration, left string) {
	u.t.Helper()
	<-time.After(days * 24 * time.Hour)
	u.wantLeft("c:1", left)
}

func (u seller) refuses(status int, request, body, text string) {
	u.t.Helper()
	if detail := fmt.Sprint(u.send(status, request, body)["detail"]); !strings.Contains(detail, text) {
		u.t.Errorf("%s %s: %q lacks %q", request, body, detail, text)
	}
}

const toPro = `{"policy":"pro"}`

func TestAnAssignmentKeepsTheUsage(t *testing.T) {
	for _, kind := range []string{
		`"window":{"unit":"month"}`, `"window":{"unit":"month"},"mode":"strict"`, `"prepaid":true`, `"refill_rate":1,"interval_seconds":3600`,
	} {
		sell(t, `{"name":"small","capacity":100,`+kind+`}`, `{"name":"large","capacity":500,`+kind+`}`, func(u seller) {
			generation := u.service.replica.Buckets.Policies().Gen
			u.use(90)
			u.move(toPro, "410")
			u.use(400)
			u.send(200, "PUT agents/c:2/policy", toPro)
			u.wantLeft("c:2", "500")
			u.send(200, "DELETE agents/c:1/policy", "")
			if u.consume("c:1", 11) {
				t.Errorf("%s: a downgrade has granted tokens", kind)
			}
			u.move(`{"policy":"pro","limits":{"large":600}}`, "110")
			if u.consume("c:1", 111) || !u.consume("c:1", 110) {
				t.Errorf("%s: the decisions differ from what is left", kind)
			}
			if u.service.replica.Buckets.Policies().Gen != generation {
				t.Error("an assignment has made all buckets look their policy up again")
			}
		})
	}
}

func TestADayOnTheFreePlanGrantsNoSecondMonth(t *testing.T) {
	sell(t, tokenBudget("tokens", 100, "day"), tokenBudget("tokens", 500, "month"), func(u seller) {
		u.after(3, "100")
		u.use(90)
		u.move(toPro, "410")
		u.use(400)
		u.move("", "0")
		u.after(1, "100")
		u.move(toPro, "10")
		u.after(27, "500")
	})
}

func TestEqualNamesOfDifferentUnitsCountApart(t *testing.T) {
	sell(t, tokenBudget("monthly", 100, "month"), `{"name":"monthly","unit":"requests","capacity":50,"window":{"unit":"month"}}`, func(u seller) {
		u.use(90)
		u.move(toPro, "50")
		u.use(5)
		u.move("", "10")
		u.move(toPro, "49")
	})
}

func TestAnOwnMonthAndAmountOutlastEditsOfThePlan(t *testing.T) {
	sell(t, tokenBudget("a", 100, "month"), tokenBudget("b", 500, "month"), func(u seller) {
		u.use(90)
		u.after(14, "10")
		u.move(`{"policy":"pro","month_start":15,"limits":{"b":700}}`, "700") // The billing day begins a full month.
		u.use(90)
		u.after(30, "610")
		u.after(1, "700") // 15 February
		u.use(200)
		const inTokyo = `{"name":"c","capacity":501,"window":{"unit":"month","zone":"Asia/Tokyo"}}`
		u.send(200, "PUT policies/pro", `{"limits":[`+inTokyo+`]}`)
		u.send(200, "POST changes", `{"rename":{"pro":"plus"}}`)
		u.after(20, "500")
		u.send(200, "PUT policies/plus", `{"limits":[`+tokenBudget("a", 9, "day")+","+inTokyo+`]}`)
		u.wantLeft("c:1", "9 500")
		if why := fmt.Sprint(u.explanation("c:1", "").Why); !strings.Contains(why, "plus (c=700, months from day 15) applies, because it is assigned") {
			t.Error(why)
		}
		u.after(10, "9 700")
		u.send(200, "PUT policies/plus", `{"limits":[`+tokenBudget("a", 9, "day")+`]}`)
		if why := fmt.Sprint(u.explanation("c:1", "").Why); !strings.Contains(why, "has since lost") {
			t.Error(why)
		}
	})
}

func TestMonthsBeforeAnUpgradeCarryNothingOver(t *testing.T) {
	sell(t, tokenBudget("m", 100, "month"), `{"name":"m","capacity":500,"rollover":900,"window":{"unit":"month"}}`, func(u seller) {
		u.after(70, "100")
		u.move(toPro, "500")
		u.after(30, "1000")
	})
}

func TestAnOwnRateRefillsInProportion(t *testing.T) {
	sell(t, tokenBudget("m", 100, "month"), `{"name":"r","capacity":600,"refill_rate":600,"interval_seconds":60}`, func(u seller) {
		u.send(201, "PUT policies/plain", `{"capacity":600,"refill_rate":600,"interval_seconds":60}`)
		for agent, body := range map[string]string{"c:1": `{"policy":"pro","limits":{"r":60}}`, "x": `{"policy":"plain","limits":{"capacity":60}}`} {
			u.send(200, "PUT agents/"+agent+"/policy", body)
			u.send(400, "POST consume", `{"checks":[{"agent":"c:2","tokens":5},{"agent":"`+agent+`","tokens":61}]}`)
			u.wantLeft("c:2", "100")
			u.consume(agent, 60)
			<-time.After(10 * time.Second)
			if u.consume(agent, 11) || !u.consume(agent, 10) {
				t.Errorf("%s has not got 10 tokens in 10 s", agent)
			}
		}
	})
}

func TestNoAssignmentIsWithoutEffect(t *testing.T) {
	const rate = `"capacity":5,"refill_rate":1,"interval_seconds":1`
	sell(t, tokenBudget("m", 100, "month"), tokenBudget("d", 500, "day")+`,{"name":"all","scope":"group",`+rate+`}`, func(u seller) {
		const assign = "PUT agents/c:1/policy"
		u.send(201, "PUT policies/team", `{"team":true}`)
		u.send(201, "PUT policies/staff", `{"match":"s:*","parent":"team"}`)
		u.send(201, "PUT policies/c:9", `{`+rate+`}`)
		u.refuses(400, assign, `{"policy":"gold"}`, `"gold", which does not exist`)
		u.refuses(400, assign, `{"policy":"pro","limits":{"x":1}}`, "are: d, all")
		u.refuses(400, assign, `{"policy":"pro","limits":{"all":1}}`, "share")
		u.refuses(400, assign, `{"policy":"pro","limits":{"d":1.5}}`, "whole")
		u.refuses(400, assign, `{"policy":"pro","month_start":3}`, "no monthly budget")
		u.refuses(409, assign, `{"policy":"team"}`, "is a team")
		u.refuses(409, assign, `{"policy":"staff"}`, "agent's team")
		u.refuses(409, "PUT agents/s:1/policy", toPro, "agent's team")
		u.refuses(409, "POST assignments", `{"assignments":[{"agent":"c:1","policy":"pro"},{"agent":"c:9","policy":"pro"}]}`, "exactly this name")
		u.send(200, "POST assignments?dry_run=true", `{"assignments":[{"agent":"c:1","policy":"pro"}]}`)
		u.send(404, "GET agents/c:1/policy", "")

		u.move(toPro, "500 5")
		u.refuses(409, "DELETE policies/pro", "", "is assigned")
		u.refuses(409, "PUT policies/c:1", `{`+rate+`}`, "exactly this name")
		u.refuses(409, "PUT policies/pro", `{"parent":"team"}`, "agent's team")
		u.refuses(409, "PUT policies/ones", `{"match":"c:1*","parent":"team"}`, "agent's team")
		u.move("", "100")
		u.send(204, "DELETE policies/pro", "")
		u.send(204, "DELETE agents/c:1", "")
		if agents, terms := u.service.replica.Buckets.Policies().Assignments("default").Size(); agents+terms != 0 {
			t.Errorf("%d agents and %d terms remain", agents, terms)
		}
	})
}

func TestNoAssignmentLiftsTheBudgetOfAKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newKeyHolder(t)
		plan := `"limits":[` + tokenBudget("m", 100, "month") + `]}`
		h.expect(201, "PUT", "/v1/policies/pro", "{"+plan, h.admin, nil)
		h.issue(`{"role":"agent","agents":["ci-*"],"budget":"5/day"}`)
		h.expect(409, "PUT", "/v1/agents/ci-1/policy", toPro, h.admin, nil)

		h.expect(201, "PUT", "/v1/policies/c:*", `{"match":"c:*",`+plan, h.admin, nil)
		h.issue(`{"role":"consumer","agents":["c:*"]}`) // the key of the service has no budget of its own
		h.expect(200, "PUT", "/v1/agents/c:1/policy", toPro, h.admin, nil)
		h.expect(409, "POST", "/v1/keys", `{"role":"agent","agents":["c:*"],"budget":"5/day"}`, h.admin, nil)
		h.expect(409, "POST", "/v1/keys", `{"role":"agent","agents":["c:1"],"budget":"5/day"}`, h.admin, nil)
		h.expect(409, "PUT", "/v1/policies/c:*", `{"match":"c:*","allowed_models":["a"],`+plan, h.admin, nil)
	})
}

func TestAssignedAgentsAreListed(t *testing.T) {
	sell(t, tokenBudget("m", 100, "month"), tokenBudget("m", 500, "month"), func(u seller) {
		u.send(200, "POST assignments", `{"assignments":[{"agent":"a","policy":"pro"},{"agent":"b","policy":"free"},{"agent":"ze\u0301","policy":"pro"}]}`)
		u.wantLeft("z%C3%A9", "500")
		_, first := call[wire.AssignmentList](u.restUser, http.MethodGet, "/v1/assignments?policy=pro&limit=1", nil)
		_, rest := call[wire.AssignmentList](u.restUser, http.MethodGet, "/v1/assignments?policy=pro&after="+first.Next, nil)
		if first.Next != "a" || len(rest.Assignments) != 1 || rest.Assignments[0].Agent != "z\u00e9" {
			t.Errorf("%+v, then %+v", first, rest)
		}
		u.consume("a", 7)
		u.catchUp()
		if _, got := call[wire.BudgetList](u.restUser, http.MethodGet, "/v1/budgets", nil); len(got.Budgets) != 1 || got.Budgets[0].Owner != "a" {
			t.Errorf("the budgets are %+v", got)
		}
	})
}

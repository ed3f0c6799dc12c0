package service

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
)

func creditOf(name string, start int) string {
	return fmt.Sprintf(`{"name":%q,"capacity":%d,"prepaid":true}`, name, start)
}

// confirm sends a request that may take bought credit.
func (u seller) confirm(want int, request, body string) {
	u.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r := httptest.NewRequestWithContext(u.t.Context(), method, "http://localhost/v1/"+path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set(wire.HeaderConfirm, wire.ConfirmCredit)
	w := httptest.NewRecorder()
	u.routes.ServeHTTP(w, r)
	if w.Code != want {
		u.t.Fatalf("%s %s: %d %s, want %d", request, body, w.Code, w.Body, want)
	}
}

func TestNoChangeOfPoliciesTakesOrHidesBoughtCreditUnlessItIsConfirmed(t *testing.T) {
	const takes, hides = "The change takes 10 tokens that 1 customer has bought: the balance of c:1 would fall from 20 tokens to 10 tokens",
		"The change hides 20 tokens that 1 customer has bought: c:1 has 20 tokens in the limit free/credit"
	withoutStart := `"match":"c:*","limits":[` + creditOf("credit", 0) + `]`
	for name, c := range map[string]struct {
		request, body, refusal string
		status                 int
	}{
		"less starting credit":  {"PUT policies/free", `{` + withoutStart + `}`, takes, 200},
		"the same in a batch":   {"POST changes", `{"put":[{"name":"free",` + withoutStart + `}]}`, takes, 200},
		"a deletion":            {"DELETE policies/free", "", hides, 204},
		"another pattern":       {"PUT policies/free", `{"match":"d:*","limits":[` + creditOf("credit", 10) + `]}`, hides, 200},
		"a narrower pattern":    {"PUT policies/europe", `{"match":"c:1*","limits":[` + creditOf("wallet", 10) + `]}`, hides, 201},
		"a policy of its own":   {"PUT policies/c:1", `{"capacity":5,"refill_rate":5,"interval_seconds":1}`, hides, 201},
		"a budget in its place": {"PUT policies/free", `{"match":"c:*","limits":[` + tokenBudget("credit", 10, "month") + `]}`, hides, 200},
		"another unit":          {"PUT policies/free", `{"match":"c:*","limits":[{"name":"credit","unit":"money","capacity":"10","prepaid":true}]}`, hides, 200},
	} {
		t.Run(name, func(t *testing.T) {
			sell(t, creditOf("credit", 10), creditOf("credit", 0), func(u seller) {
				u.use(10)
				u.topUp("1", 20, "20")
				u.after(60, "20") // The customer is no longer active.
				u.refuses(409, c.request, c.body, c.refusal)
				u.wantLeft("c:1", "20")
				u.confirm(c.status, c.request, c.body)
			})
		})
	}
}

func TestChangesThatLeaveBoughtCreditNeedNoConfirmation(t *testing.T) {
	sell(t, creditOf("credit", 10), creditOf("credit", 0), func(u seller) {
		u.use(3)
		u.topUp("1", 20, "27")
		put := func(limit, left string) {
			t.Helper()
			u.send(200, "PUT policies/free", `{"match":"c:*","limits":[`+limit+`]}`)
			u.wantLeft("c:1", left)
		}
		put(creditOf("wallet", 10), "27")
		put(creditOf("wallet", 50), "67")
		put(creditOf("wallet", 3), "20") // Only unspent starting credit ends.
		u.send(201, "PUT policies/c:2", `{"capacity":5,"refill_rate":5,"interval_seconds":1}`)

		// The refusals name this way.
		u.move(toPro, "20")
		u.send(204, "DELETE policies/free", "")
		u.wantLeft("c:1", "20")
	})
}

func TestTheBalanceOfATeamIsNotHiddenBySurprise(t *testing.T) {
	sell(t, creditOf("credit", 0), creditOf("credit", 0), func(u seller) {
		u.send(201, "PUT policies/team", `{"match":"t:*","limits":[{"name":"pot","scope":"group","capacity":0,"prepaid":true}]}`)
		u.send(201, "POST budgets/top-ups", `{"id":"1","owner":"team","amount":7}`)
		u.refuses(409, "DELETE policies/team", "", "The change hides 7 tokens")
	})
}

func TestAnAssignmentNamesHiddenCreditAndDebt(t *testing.T) {
	sell(t, creditOf("credit", 100), creditOf("credit", 0), func(u seller) {
		u.send(201, "PUT policies/flat", `{"limits":[`+tokenBudget("quota", 100, "month")+`]}`)
		assign := func(body, want string) {
			t.Helper()
			preview := u.send(200, "POST assignments?dry_run=true", `{"assignments":[{"agent":"c:1",`+body+`}]}`)["results"].([]any)[0]
			for _, answer := range []any{preview, u.send(200, "PUT agents/c:1/policy", `{`+body+`}`)} {
				if got := fmt.Sprint(answer.(map[string]any)["effects"]); !strings.Contains(got, want) {
					t.Errorf("the effects of %s are %s, want %s", body, got, want)
				}
			}
		}
		u.use(30)
		u.topUp("1", 20, "90")
		assign(`"policy":"pro"`, "<nil>")
		assign(`"policy":"flat"`, `c:1 cannot spend 20 tokens that it has bought, because its new policy lacks the prepaid limit "credit"`)
		assign(`"policy":"pro"`, "<nil>")
		assign(`"policy":"pro","limits":{"credit":25}`, "c:1 loses 5 tokens that it has bought")
		assign(`"policy":"pro","limits":{"credit":5}`, `c:1 now owes 5 tokens in the limit "credit"`)
		assign(`"policy":"pro"`, `c:1 now owes 10 tokens in the limit "credit"`)
	})
}

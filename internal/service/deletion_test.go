package service

import (
	"fmt"
	"strings"
	"testing"
)

func TestDeletingAnAgentNamesItsCreditAlsoDuringAPause(t *testing.T) {
	sell(t, tokenBudget("quota", 100, "month"), `{"name":"credit","capacity":5,"prepaid":true}`, func(u seller) {
		const deletion = `{"reset":{"owner":"c:1","scope":"agent","deletes":true}}`
		effects := func() string { return fmt.Sprint(u.send(200, "POST effects", deletion)["effects"]) }
		u.move(toPro, "5")
		if got := effects(); strings.Contains(got, "destroys_credit") {
			t.Errorf("an agent without purchases loses credit: %s", got)
		}
		u.topUp("1", 50, "55")
		u.use(20)
		for _, plan := range []string{"pro", "free"} {
			if got := effects(); !strings.Contains(got, "destroys_credit") || !strings.Contains(got, "balance of 35 tokens") {
				t.Errorf("under %s, the effects are %s", plan, got)
			}
			u.move("", "100")
		}
		u.refuses(400, "POST changes", deletion, "only for dry runs")
	})
}

func TestADeletedAgentHasNoLastDenial(t *testing.T) {
	sell(t, tokenBudget("quota", 100, "month"), tokenBudget("quota", 1000, "month"), func(u seller) {
		for range 2 {
			u.use(100)
			if u.consume("c:1", 1) {
				t.Fatal("a spent budget allows a call")
			}
			if d := u.explanation("c:1", "").LastDenial; d == nil || d.Count != 1 {
				t.Errorf("after one denial, the last denial is %+v", d)
			}
			u.send(204, "DELETE agents/c:1", "")
			if d := u.explanation("c:1", "").LastDenial; d != nil {
				t.Errorf("after the deletion, the last denial is %+v", d)
			}
		}
	})
}

func TestDeletingAPolicyAndThenItsCustomerNamesTheCreditEachTime(t *testing.T) {
	sell(t, `{"name":"credit","capacity":0,"prepaid":true}`, tokenBudget("quota", 100, "month"), func(u seller) {
		want := func(change, text string) {
			t.Helper()
			if got := fmt.Sprint(u.send(200, "POST effects", change)["effects"]); !strings.Contains(got, text) {
				t.Errorf("the effects of %s are %s, want %s", change, got, text)
			}
		}
		const deletion = `{"reset":{"owner":"c:1","scope":"agent","deletes":true}}`
		u.topUp("1", 50, "50")
		u.use(20)
		want(`{"delete":["free"]}`, "The change hides 30 tokens that 1 customer has bought")
		u.send(201, "POST budgets/top-ups", `{"id":"2","owner":"c:2","amount":7}`)
		want(`{"delete":["free"]}`, "The change hides 37 tokens that 2 customers have bought")

		u.confirm(204, "DELETE policies/free", "")
		want(deletion, `c:1 loses its prepaid balance in the limit "credit", which its policy no longer has`)
		u.send(204, "DELETE agents/c:1", "")
		want(deletion, "[]")
	})
}

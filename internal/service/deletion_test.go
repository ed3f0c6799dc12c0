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

package service

import (
	"strings"
	"testing"
	"time"
)

func TestADebtIsExplainedByTheTimeWithoutEnforcement(t *testing.T) {
	sell(t, tokenBudget("quota", 100, "month"), tokenBudget("quota", 1000, "month"), func(u seller) {
		u.send(200, "POST enforcement/off", `{"for_seconds":60}`)
		u.use(100)
		u.use(40)
		<-time.After(2 * time.Minute)
		if why := strings.Join(u.explanation("c:1", "").Why, " "); !strings.Contains(why, "passed while enforcement was off") {
			t.Error(why)
		}
	})
}

package bucket_test

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

func TestLateUsageCountsInThePeriodOfItsCalls(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		age   ratelimit.Age // at 00:30
		today int64
	}{
		"yesterday":       {ratelimit.Age{First: 2 * time.Hour, Last: time.Hour}, 0},
		"one call":        {ratelimit.Age{First: time.Hour, Last: time.Hour}, 0},
		"across midnight": {ratelimit.Age{First: 90 * time.Minute}, 300},
		"today":           {ratelimit.Age{First: 20 * time.Minute}, 900},
	} {
		w := NewWorld(t, 1, PerHour(100))
		h := w.Nodes[0]
		w.Pass(2*day - time.Duration(w.Now.Wall)*time.Millisecond%day + 30*time.Minute)
		h.Limit(ratelimit.Policy{Name: "a", Limits: []ratelimit.LimitSpec{PerDay("daily", ratelimit.Tokens, 1000)}})
		q := ratelimit.Request{Tenant: "default", Agent: "a", Tokens: 900 * Token, Age: c.age}
		tx := h.Node.Begin(w.Now)
		_, err := h.Buckets.Charge(tx, &q)
		tx.End()
		if err != nil {
			t.Fatal(err)
		}
		plan, _ := h.Buckets.Policies().Table("default").Lookup("a")
		before := ratelimit.Request{Tenant: "default", Agent: "a", Occurred: w.Now.Wall - day.Milliseconds()}
		yesterday, err := h.Buckets.Spent(w.Now, &before, plan.Plan.Rules[0])
		if today := 1000*Token - leftOf(h, "a", ""); today != c.today*Token || yesterday != (900-c.today)*Token || err != nil {
			t.Errorf("%s: %d count today, and %d yesterday: %v", name, today/Token, yesterday/Token, err)
		}
	}
}

package bucket_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

// withRuns returns a function that begins a run of an agent, whose runs may take 5 tokens each.
func withRuns(t *testing.T, others ...ratelimit.LimitSpec) (w *World, begin func(run string) (allowed bool, err error)) {
	w = NewWorld(t, 1, PerHour(100))
	perRun := ratelimit.LimitSpec{Name: "run", Capacity: ratelimit.WholeQuantity(5), PerRun: true}
	w.Nodes[0].Limit(ratelimit.Policy{Name: "bot", Limits: append(others, perRun)})
	runs := 0
	return w, func(run string) (bool, error) {
		runs++
		if runs%1000 == 0 { // Otherwise, the new buckets fill the backlog of the disk.
			w.Nodes[0].Flush()
		}
		var out bucket.Outcome
		err := w.Nodes[0].Buckets.Consume(w.Now, &ratelimit.Request{Tenant: "default", Agent: "bot", Tokens: Token, Session: run}, &out)
		return out.Decision.Allowed, err
	}
}

func TestRunsOfEarlierDaysDoNotCountAgainstTheBound(t *testing.T) {
	w, begin := withRuns(t)
	for day := range 3 {
		for i := range bucket.MaxSessionRows {
			if allowed, err := begin(fmt.Sprint(day, "-", i)); err != nil || !allowed {
				t.Fatalf("run %d of day %d: allowed %t, %v", i, day, allowed, err)
			}
		}
		if _, err := begin("one more"); !errors.As(err, new(*bucket.TooManySessionsError)) {
			t.Fatalf("one run too many on day %d: %v", day, err)
		}
		w.Nodes[0].Flush()
		w.Pass(24 * time.Hour)
	}
}

func TestRunsThatWereDeniedAtOnceDoNotCountAgainstTheBound(t *testing.T) {
	w, begin := withRuns(t, ratelimit.LimitSpec{
		Name: "rate", Capacity: ratelimit.WholeQuantity(4000), RefillRate: ratelimit.WholeQuantity(1), IntervalSeconds: ratelimit.Whole(36000),
	})
	for i := range 6 * bucket.MaxSessions {
		if allowed, err := begin(fmt.Sprint(i)); err != nil || allowed != (i < 4000) {
			t.Fatalf("run %d: allowed %t, %v", i, allowed, err)
		}
		if i >= 4000 {
			w.Pass(20 * time.Millisecond)
		}
	}
}

func TestAResetMakesRoomForRuns(t *testing.T) {
	w, begin := withRuns(t)
	a := w.Nodes[0]
	for round := range 2 {
		for i := range bucket.MaxSessionRows {
			if allowed, err := begin(fmt.Sprint(round, "-", i)); err != nil || !allowed {
				t.Fatalf("run %d after %d resets: allowed %t, %v", i, round, allowed, err)
			}
		}
		if _, err := begin("one more"); !errors.As(err, new(*bucket.TooManySessionsError)) {
			t.Fatalf("one run too many after %d resets: %v", round, err)
		}
		if _, err := a.Buckets.ResetLimits(w.Now, "default", "bot"); err != nil {
			t.Fatal(err)
		}
		a.Flush()
	}
}

package directory_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

func TestListsOfBudgetsSkipIdleNames(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	a.Limit(ratelimit.Policy{Name: "users", Match: "user-*", Limits: []ratelimit.LimitSpec{PerDay("daily", ratelimit.Tokens, 10)}})
	for _, name := range []string{"ip-1", "user-idle", "zone-1"} {
		a.Take(name, 1)
	}
	w.Settle()
	expectSpenders := func(want ...string) {
		t.Helper()
		owners, complete, err := a.Directory.SpendingOwners(w.Now, "default")
		maps.DeleteFunc(owners, func(_ string, isAgent bool) bool { return !isAgent })
		if got := slices.Sorted(maps.Keys(owners)); err != nil || !complete || !slices.Equal(got, want) {
			t.Errorf("the spending agents are %v, want %v: %v", got, want, err)
		}
	}
	expectSpenders("user-idle")
	w.Pass(24 * time.Hour)
	a.Take("user-here", 1)
	b.Take("user-there", 1)
	w.Settle()
	a.Take("user-unsaved", 1)
	expectSpenders("user-here", "user-there", "user-unsaved")

	var all []string
	err := a.Directory.BudgetOwners("default", "", func(name string, isAgent bool) bool {
		if isAgent {
			all = append(all, name)
		}
		return true
	})
	if want := []string{"user-here", "user-idle", "user-there", "user-unsaved"}; err != nil || !slices.Equal(all, want) {
		t.Errorf("the agents with budgets are %v, want %v: %v", all, want, err)
	}
}

func TestAPolicyCanForgetIdleNames(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	for name, seconds := range map[string]int64{"ip": 60, "slow": 365 * 86400} {
		h.Limit(ratelimit.Policy{
			Name: name, Match: name + "-*", Capacity: 10, RefillRate: ratelimit.Whole(10), IntervalSeconds: ratelimit.Whole(seconds), ForgetIdle: true,
		})
	}
	for _, name := range []string{"ip-gone", "ip-back", "slow-1", "ordinary"} {
		h.Take(name, 10)
	}
	event := w.Event("billed")
	event.Agent = "ip-gone"
	h.Bill(event)
	collect := func() replication.CollectStats {
		w.Pass(25 * time.Hour)
		h.Flush()
		stats, err := h.Collect(w.Now, 1000)
		if err != nil {
			t.Fatal(err)
		}
		return stats
	}
	for range 5 {
		if collect().Dropped > 0 {
			break
		}
	}
	collect()
	h.Take("ip-back", 10) // between the decision to forget the name and its flush
	h.Flush()
	h.Crash()

	for name, want := range map[string]bool{"ip-gone": false, "ip-back": true, "slow-1": true, "ordinary": true} {
		if got, err := h.Directory.IsAgent("default", name); err != nil || got != want {
			t.Errorf("%s is known: %v, %v", name, got, err)
		}
	}
	if h.Take("ip-back", 1) || h.Take("slow-1", 1) {
		t.Error("an empty bucket was filled")
	}
	if billed, err := h.Billing.HasUsage("default", "ip-gone"); !billed {
		t.Errorf("the bill is gone: %v", err)
	}
}

func TestAFullIndexOfSpendersSaysSoAndRecovers(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	h.Limit(ratelimit.Policy{Name: "users", Match: "user-*", Limits: []ratelimit.LimitSpec{PerDay("daily", ratelimit.Tokens, 10)}})
	for i := range 100_001 {
		h.Take(fmt.Sprint("user-", i), 1)
	}
	h.Flush()
	if _, complete, err := h.Directory.SpendingOwners(w.Now, "default"); complete || err != nil {
		t.Fatalf("the full index is complete: %t, %v", complete, err)
	}
	w.Pass(24 * time.Hour)
	h.Take("user-today", 1)
	if owners, complete, err := h.Directory.SpendingOwners(w.Now, "default"); !complete || !owners["user-today"] || err != nil {
		t.Errorf("on the next day, %d owners are complete: %t, %v", len(owners), complete, err)
	}
}

func TestAnAgentIsFoundDuringItsFirstFlush(t *testing.T) {
	a := NewWorld(t, 1, PerHour(1000)).Nodes[0]
	reads := a.CountReads(func(*replica.Options) {})
	a.Take("new", 1)
	reads.AfterScan = func() { a.Flush() }
	if found, err := a.Directory.IsAgent("default", "new"); !found || err != nil {
		t.Errorf("the agent is found: %v, %v", found, err)
	}
}

package bucket_test

import (
	"testing"

	. "github.com/openclaw/clawd/test/replicatest"
)

const fortyDays = 40 * 24 * 3600 * 1000

func TestABudgetReturnsToItsPeriodWithTheClock(t *testing.T) {
	for _, mode := range modes {
		w := newStrictWorld(t, 1, policyOf(mode, budgetOf("a", 10, day)))
		h := w.Nodes[0]
		w.tokens(h, "a", 7)
		w.Now.Wall += fortyDays
		w.tokens(h, "a", 1)
		w.Now.Wall -= fortyDays
		if !w.tokens(h, "a", 3) || w.tokens(h, "a", 1) {
			t.Errorf("%s: after the correction, the budget does not have 3 tokens left", mode)
		}
	}
}

func resetAt(t *testing.T, h *Host, ahead int64) {
	t.Helper()
	now := h.World.Now
	now.Wall += ahead
	if _, err := h.Buckets.ResetLimits(now, "default", "a"); err != nil {
		t.Fatal(err)
	}
	h.World.Settle()
}

func TestAResetInTheFutureForgivesNothing(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	resetAt(t, a, fortyDays)
	a.Take("a", 1000)
	w.Settle()
	if b.Take("a", 100) {
		t.Error("the agent gets its tokens on each node")
	}
}

func TestAResetWorksAfterOneInTheFuture(t *testing.T) {
	w := newStrictWorld(t, 2, policyOf("", budgetOf("a", 10, day)))
	a, b := w.Nodes[0], w.Nodes[1]
	resetAt(t, a, fortyDays)
	for i := range 3 {
		if !w.tokens(a, "a", 10) || w.tokens(a, "a", 1) {
			t.Fatalf("after %d resets, the budget does not have 10 tokens", i)
		}
		resetAt(t, b, 0)
		a.Crash()
	}
	if version := b.Node.Clock.Now(w.Now.Wall); w.Now.Misdated(version.WallMS()) {
		t.Errorf("the versions of the healthy node have moved to %v", version)
	}
}

package access

import (
	"context"
	"testing"
)

// callerIn returns the caller of a new key of a tenant.
func callerIn(t *testing.T, g *Guard, tenant string, key Secret) *Caller {
	t.Helper()
	learn(t, g, key.ID(), record(key, Admin, tenant).Encode())
	c, verdict := g.Identify([]byte(key.Reveal()), Remote, 2)
	if verdict != Admitted {
		t.Fatalf("the verdict is %v", verdict)
	}
	return c
}

func TestATenantLeavesHalfOfTheProcessorsToOthers(t *testing.T) {
	g, random := loaded(Options{}), dice()
	first := callerIn(t, g, DefaultTenant, mint(t, random))
	if first.NeedsTurn(1 << 20) {
		t.Error("the only tenant needs turns")
	}
	second := callerIn(t, g, "second", mint(t, random))
	turns := make([]Turn, turnsPerTenant())
	for i := range turns {
		for range 2 { // A request that has a turn keeps it.
			if err := turns[i].Take(t.Context(), first, largeWork+1); err != nil {
				t.Fatal(err)
			}
		}
	}
	if len(g.LargeWork()) == 0 {
		t.Error("the turns were not reported as large work")
	}

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	var next, other Turn
	if next.Take(ended, first, largeWork+1) == nil {
		t.Error("a tenant got more turns than half of the processors")
	}
	if err := next.Take(ended, first, largeWork); err != nil {
		t.Errorf("a small request waits: %v", err)
	}
	if err := other.Take(t.Context(), second, largeWork+1); err != nil {
		t.Errorf("another tenant got no turn: %v", err)
	}
	turns[0].End()
	turns[0].End()
	if err := next.Take(t.Context(), first, largeWork+1); err != nil || len(first.Tenant.turns) != len(turns) {
		t.Errorf("after the end of a turn, %d of %d are taken: %v", len(first.Tenant.turns), len(turns), err)
	}
}

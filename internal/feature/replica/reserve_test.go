package replica_test

import (
	"testing"

	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

// The agent's own bucket has no capacity then, and only counts its total.
func TestACrashAddsLittleToTheTotalOfAnAgentWithABudget(t *testing.T) {
	budget := ratelimit.Policy{Capacity: 1000, Durability: ratelimit.Reserve, Terms: ratelimit.Terms{Window: &ratelimit.Window{Unit: ratelimit.Monthly}}}
	h := NewWorld(t, 1, budget).Nodes[0]
	h.Take("a", 5)
	h.Crash()
	if got := h.Consumed("a"); got < 5 || got > 15 {
		t.Errorf("consumed %d after a crash, want 5 and at most 1 %% of the budget more", got)
	}
}

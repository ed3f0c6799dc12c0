package repair_test

import (
	"testing"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/feature/repair"
	"github.com/openclaw/clawd/storage"
)

type jumpingClock struct {
	now      crdt.Instant
	lastJump int64
}

func (c *jumpingClock) Instant() crdt.Instant { return c.now }
func (c *jumpingClock) LastJump() int64       { return c.lastJump }

// A wrong clock takes expired data for a loss, so a refusal must end with its correction.
func TestARefusedSnapshotIsLoadedAgainAfterAClockHasJumped(t *testing.T) {
	old, donor := unequalTotals(t)
	clock := &jumpingClock{now: old.World.Now}
	planner := repair.NewPlanner(clock)
	situation := repair.Situation{
		Marked: repair.Requested,
		Peers:  []repair.Peer{{Run: donor.Node.Run, Ready: true, Answered: true}},
	}
	plan := planner.Plan(situation)
	_, err := planner.Complete(&plan, repair.Candidate{
		Donor:  donor.Node.Run,
		Own:    history(old),
		Old:    old.Node.Store,
		Loaded: load(storage.NewMemory(), donor),
	})
	must(t, err)
	if plan = planner.Plan(situation); plan.HasDonor() {
		t.Error("the node loads a snapshot again that lacks a total")
	}
	clock.lastJump++
	if plan = planner.Plan(situation); !plan.HasDonor() {
		t.Errorf("after a jump of the clock, the node still refuses: %s", plan.Problem)
	}
}

package rights

import "testing"

func TestAMergeDuringATransitionLeadsToANewRoster(t *testing.T) {
	first := Roster{Version: 1, Nodes: []uint64{1, 2}, First: true, Agreed: true}
	pending := Roster{Version: 2, Nodes: []uint64{1, 2, 3}, From: 200}
	foreign := Roster{Version: 3, Nodes: []uint64{4}, First: true, Agreed: true}
	r := NewRosters(1)
	r.Restore(Declaration{Node: 1, Epoch: 1, Horizon: 100, Rosters: []Roster{first, pending}})
	r.SetMembers(1, []uint64{1, 2, 3, 4}, nil)
	r.Hear(1, Declaration{Node: 2, Epoch: 1, Horizon: 100, Rosters: []Roster{first}})
	if _, due := r.Next(50, 100); due {
		t.Fatal("the node does not wait for the announcement of its roster")
	}
	r.Hear(1, Declaration{Node: 4, Epoch: 1, Horizon: 100, Rosters: []Roster{foreign}})
	if _, due := r.Next(50, 100); !due {
		t.Error("the node waits for a roster that no longer spreads")
	}
}

package rights

import (
	"slices"
	"testing"
)

// A node that is cut off uses budgets to which a later roster applies, and is then forgotten. The others
// must not divide these budgets among themselves.
func TestBudgetsOfAForgottenNode(t *testing.T) {
	first := Roster{Version: 1, Nodes: []uint64{1, 2}, First: true, Agreed: true}
	r := NewRosters(2)
	r.Restore(Declaration{Node: 2, Epoch: 1, Rosters: []Roster{first}, Horizon: 100})
	r.Hear(1, Declaration{Node: 1, Epoch: 1, Rosters: []Roster{first}, Horizon: 100})
	second := Roster{Version: 2, Nodes: []uint64{1, 2, 3}, From: 200}
	r.Adopt(1, second)
	r.Hear(1, Declaration{Node: 3, Epoch: 1, Rosters: []Roster{second}})

	r.SetMembers(1, []uint64{2, 3}, []uint64{1})
	if r.newest().Agreed {
		t.Fatal("the nodes agreed on a roster that applies to budgets which the forgotten node may have used")
	}
	third, due := r.Next(1000, 100)
	if !due || third.From != 1100 || len(third.Nodes) != 2 {
		t.Fatalf("next roster: %+v, due %v", third, due)
	}
	third.Version = 3
	r.Adopt(1, third)
	r.Hear(1, Declaration{Node: 3, Epoch: 2, Rosters: []Roster{second, third}})
	if !r.newest().Agreed {
		t.Error("the nodes do not agree on the roster without the forgotten node")
	}
}

// The only node of the first roster is forgotten. Two members that are cut off from each other both create a roster.
func TestOnlyOneSuccessorOfAGoneRosterBecomesAgreed(t *testing.T) {
	first := Roster{Version: 1, Nodes: []uint64{1}, First: true, Agreed: true}
	nodes := []*Rosters{NewRosters(2), NewRosters(3)}
	for i, r := range nodes {
		r.Restore(Declaration{Node: r.own.Node, Epoch: 1, Rosters: []Roster{first}})
		r.SetMembers(1, []uint64{1, 2, 3}, []uint64{1})
		r.Adopt(1, Roster{Version: uint64(2 + i), Nodes: []uint64{r.own.Node}})
	}
	parts := func() (sum float64) {
		for _, r := range nodes {
			sum += r.Shares(1).Fraction()
		}
		return sum
	}
	if sum := parts(); sum > 1 {
		t.Fatalf("the nodes have %v of each limit in the partition", sum)
	}
	nodes[0].Adopt(1, *nodes[1].newest())
	for range 2 {
		nodes[0].Hear(1, nodes[1].Declaration(1))
		nodes[1].Hear(1, nodes[0].Declaration(1))
	}
	if sum := parts(); sum != 1 {
		t.Errorf("the nodes have %v of each limit after the partition", sum)
	}
}

// Node 2 returns and gets a part from node 1, which is then lost. Node 3 has missed that, and sees
// the same declarations as if node 2 had stayed stopped.
func TestAStoppedMemberMayHaveAPartThatOnlyGoneNodesKnew(t *testing.T) {
	last := Roster{Version: 2, Nodes: []uint64{1}, Agreed: true}
	start := func(node uint64) *Rosters {
		r := NewRosters(node)
		r.Restore(Declaration{Node: node, Epoch: 1, Rosters: []Roster{last}})
		r.SetMembers(1, []uint64{1, 2, 3}, nil)
		return r
	}
	lost, returned, cutOff := start(1), start(2), start(3)
	cutOff.Hear(1, lost.Declaration(1))
	cutOff.Hear(1, Declaration{Node: 2, Epoch: 1, Rosters: []Roster{last}, Stopped: true, Leaving: 1})
	if got := cutOff.StoppedDeciders(); len(got) > 0 {
		t.Errorf("the roster waits for %v, although a node with a part remains", got)
	}

	unseen := Roster{Version: 3, Nodes: []uint64{1, 2}}
	lost.Adopt(1, unseen)
	returned.Adopt(1, unseen)
	returned.Hear(1, lost.Declaration(1))
	if part := returned.Shares(1).Fraction(); part != 0.5 {
		t.Fatalf("the returned node has %v of each limit, want 0.5", part)
	}

	cutOff.SetMembers(1, []uint64{2, 3}, []uint64{1})
	cutOff.Adopt(1, Roster{Version: 4, Nodes: []uint64{3}})
	if part := cutOff.Shares(1).Fraction(); part != 0 {
		t.Errorf("the other node has %v of each limit, too", part)
	}
	if got := cutOff.StoppedDeciders(); !slices.Equal(got, []uint64{2}) {
		t.Errorf("the roster waits for %v, want node 2", got)
	}
}

package replication_test

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/test/replicatest"
)

func TestQuorum(t *testing.T) {
	for _, c := range []struct {
		reached, missing []crdt.NodeID
		want             bool
	}{
		{reached: []crdt.NodeID{1}, want: true},
		{reached: []crdt.NodeID{3, 2}, missing: []crdt.NodeID{1}, want: true},
		{reached: []crdt.NodeID{1}, missing: []crdt.NodeID{2, 3}},
		{reached: []crdt.NodeID{4, 1}, missing: []crdt.NodeID{2, 3}, want: true},
		{reached: []crdt.NodeID{4, 3}, missing: []crdt.NodeID{2, 1}},
	} {
		var q replication.Quorum
		for _, n := range c.reached {
			q.Add(n, true)
		}
		for _, n := range c.missing {
			q.Add(n, false)
		}
		if got := q.Majority(); got != c.want {
			t.Errorf("%v reached, %v missing: expected %v, got %v", c.reached, c.missing, c.want, got)
		}
	}
}

func TestReachesMajority(t *testing.T) {
	self := replication.MemberInfo{Node: 2, Self: true}
	near := replication.MemberInfo{Node: 3, State: replication.PeerAlive, Staleness: time.Second}
	far := replication.MemberInfo{Node: 4, State: replication.PeerAlive, Staleness: time.Minute}
	dead := replication.MemberInfo{Node: 1, State: replication.PeerFailed}
	gone := replication.MemberInfo{Node: 1, State: replication.PeerFailed, Participation: replication.Former}
	stopped := replication.MemberInfo{Node: 5, State: replication.PeerLeft, Abstains: true}
	returned := replication.MemberInfo{Node: 6, Self: true, Abstains: true}
	returnedToo := replication.MemberInfo{Node: 7, State: replication.PeerAlive, Abstains: true}
	for _, c := range []struct {
		why  string
		list replication.Census
		want bool
	}{
		{"alone", replication.Census{self}, true},
		{"the other half has the smallest id", replication.Census{self, dead}, false},
		{"this half has it", replication.Census{self, far}, true},
		{"two of three", replication.Census{self, near, far}, true},
		{"one of three", replication.Census{self, far, dead}, false},
		{"who left does not count", replication.Census{self, gone}, true},
		{"who stopped in order does not count", replication.Census{self, near, far, stopped, stopped, stopped}, true},
		{"nor after its return", replication.Census{returned, returnedToo, returnedToo, returnedToo, dead, far, near}, false},
		{"all stopped at once", replication.Census{returned, returnedToo, stopped}, true},
		{"two were left, and may have revoked a key", replication.Census{returned, returnedToo, returnedToo, dead, far}, false},
		{"one of those two is reached", replication.Census{returned, returnedToo, returnedToo, dead, near}, true},
		{"those two go on", replication.Census{self, near, stopped, stopped, stopped}, true},
	} {
		if got := c.list.ReachesMajority(3 * time.Second); got != c.want {
			t.Errorf("%s: %v", c.why, got)
		}
	}
}

// The bits of a number select the members that abstain, or those on one side of a partition.
func TestAtMostOneSideOfAPartitionHasTheMajorityForRevocation(t *testing.T) {
	for members := 2; members <= 7; members++ {
		everybody := 1<<members - 1
		for abstaining := range everybody + 1 {
			hasMajority := func(side int) bool {
				var c replication.Census
				for i := range members {
					m := replication.MemberInfo{Node: crdt.NodeID(i + 1), State: replication.PeerFailed, Abstains: abstaining>>i&1 == 1}
					if side>>i&1 == 1 {
						m.State = replication.PeerAlive
					}
					c = append(c, m)
				}
				return c.ReachesMajority(time.Second)
			}
			if !hasMajority(everybody) {
				t.Fatalf("%d connected members have no majority if %b abstain", members, abstaining)
			}
			for side := 1; side < everybody; side++ {
				if hasMajority(side) && hasMajority(everybody^side) {
					t.Fatalf("of %d members, %b abstain, and both %b and the others have a majority", members, abstaining, side)
				}
			}
		}
	}
}

// Five nodes have stopped in turn, and the last two have confirmed a write. All but the last start again.
func TestNobodyVotesBeforeItHasTheOnlyReachableCopyOfAWrite(t *testing.T) {
	const self, fourth, last = 1, 4, 5
	returned := func(n crdt.NodeID) replication.MemberInfo {
		return replication.MemberInfo{Node: n, Self: n == self, Returned: true}
	}
	stopped := func(n crdt.NodeID) replication.MemberInfo {
		return replication.MemberInfo{Node: n, Participation: replication.Stopped}
	}
	isFourth := func(m *replication.MemberInfo) bool { return m.Node == fourth }
	amongFirst := func(n crdt.NodeID) func(*replication.MemberInfo) bool {
		return func(m *replication.MemberInfo) bool { return m.Node <= n }
	}
	for what, members := range map[string]replication.Census{
		"its stop is known":          {returned(1), returned(2), returned(3), stopped(fourth), {Node: last}},
		"its return is known":        {returned(1), returned(2), returned(3), returned(fourth), {Node: last}},
		"the last stop is known too": {returned(1), returned(2), returned(3), stopped(fourth), stopped(last)},
	} {
		if members.Admits(amongFirst(3), isFourth) {
			t.Errorf("%s: a node votes without the changes of the fourth", what)
		}
		if !members.Admits(amongFirst(fourth), amongFirst(0)) {
			t.Errorf("%s: a node does not vote with the changes of the fourth", what)
		}
	}
}

func TestAStoppedMemberVotesAgainAfterItHasReachedTheOthers(t *testing.T) {
	w := replicatest.NewWorld(t, 4, replicatest.PerHour(10))
	for _, h := range w.Nodes {
		h.Take("a", 1)
	}
	w.Settle()
	first, second := w.Nodes[0], w.Nodes[1]
	if _, err := first.Peers.Stop(w.Now); err != nil || !first.Peers.Members(w.Now)[0].Abstains {
		t.Fatalf("the fourth member keeps its vote: %v", err)
	}
	w.Settle()
	if _, err := second.Peers.Stop(w.Now); err != nil || second.Peers.Members(w.Now)[0].Abstains {
		t.Errorf("the third member gives up its vote: %v", err)
	}
	first.Crash()
	first.SeePeers()
	first.Tick(w.Now)
	if !first.Peers.Members(w.Now)[0].Abstains {
		t.Error("the member votes before it has heard from the others")
	}
	w.Pass(time.Second)
	w.Settle()
	first.Tick(w.Now)
	w.Settle()
	if second.Peers.Members(w.Now)[1].Abstains {
		t.Error("the member does not get its vote back")
	}
}

package replication_test

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/replication"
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
	gone := replication.MemberInfo{Node: 1, State: replication.PeerFailed, Gone: "left"}
	for _, c := range []struct {
		why  string
		list []replication.MemberInfo
		want bool
	}{
		{"alone", []replication.MemberInfo{self}, true},
		{"the other half has the smallest id", []replication.MemberInfo{self, dead}, false},
		{"this half has it", []replication.MemberInfo{self, far}, true},
		{"two of three", []replication.MemberInfo{self, near, far}, true},
		{"one of three", []replication.MemberInfo{self, far, dead}, false},
		{"who left does not count", []replication.MemberInfo{self, gone}, true},
	} {
		if got := replication.ReachesMajority(c.list, 3*time.Second); got != c.want {
			t.Errorf("%s: %v", c.why, got)
		}
	}
}

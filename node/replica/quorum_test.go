package replica

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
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
		var q Quorum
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
	self := MemberInfo{Node: 2, Self: true}
	near := MemberInfo{Node: 3, State: PeerAlive, Staleness: time.Second}
	far := MemberInfo{Node: 4, State: PeerAlive, Staleness: time.Minute}
	dead := MemberInfo{Node: 1, State: PeerFailed}
	gone := MemberInfo{Node: 1, State: PeerFailed, Gone: "left"}
	for _, c := range []struct {
		why  string
		list []MemberInfo
		want bool
	}{
		{"alone", []MemberInfo{self}, true},
		{"the other half has the smallest id", []MemberInfo{self, dead}, false},
		{"this half has it", []MemberInfo{self, far}, true},
		{"two of three", []MemberInfo{self, near, far}, true},
		{"one of three", []MemberInfo{self, far, dead}, false},
		{"who left does not count", []MemberInfo{self, gone}, true},
	} {
		if got := ReachesMajority(c.list, 3*time.Second); got != c.want {
			t.Errorf("%s: %v", c.why, got)
		}
	}
}

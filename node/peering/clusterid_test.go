package peering

import (
	"testing"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/replica"
)

// Only one node may create an id, and only if no member is missing that may have another.
func TestTheFirstMemberCreatesTheClusterID(t *testing.T) {
	t.Parallel()
	self := replica.MemberInfo{Node: 5, Self: true}
	member := func(node crdt.NodeID, state replica.PeerState, gone string) replica.MemberInfo {
		return replica.MemberInfo{Node: node, State: state, Gone: gone}
	}
	for _, c := range []struct {
		name   string
		others []replica.MemberInfo
		want   bool
	}{
		{"alone", nil, false},
		{"first", []replica.MemberInfo{member(6, replica.PeerAlive, ""), member(9, replica.PeerAlive, "")}, true},
		{"second", []replica.MemberInfo{member(4, replica.PeerAlive, ""), member(9, replica.PeerAlive, "")}, false},
		{"one has failed", []replica.MemberInfo{member(6, replica.PeerAlive, ""), member(9, replica.PeerFailed, "")}, false},
		{"one was stopped", []replica.MemberInfo{member(6, replica.PeerAlive, ""), member(9, replica.PeerLeft, "")}, false},
		{"one was forgotten", []replica.MemberInfo{member(6, replica.PeerAlive, ""), member(4, replica.PeerFailed, "forgotten")}, true},
		{"all were forgotten", []replica.MemberInfo{member(6, replica.PeerFailed, "forgotten")}, false},
	} {
		if got := leadsComplete(append(c.others, self)); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}

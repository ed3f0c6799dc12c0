package peering

import (
	"testing"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/replication"
)

// Only one node may create an id, and only if no member is missing that may have another.
func TestTheFirstMemberCreatesTheClusterID(t *testing.T) {
	t.Parallel()
	self := replication.MemberInfo{Node: 5, Self: true}
	member := func(node crdt.NodeID, state replication.PeerState, gone string) replication.MemberInfo {
		return replication.MemberInfo{Node: node, State: state, Gone: gone}
	}
	peers := []membership.Member{{Node: 4}, {Node: 6}, {Node: 9}}
	for _, c := range []struct {
		name   string
		others []replication.MemberInfo
		want   bool
	}{
		{"alone", nil, false},
		{"first", []replication.MemberInfo{member(6, replication.PeerAlive, ""), member(9, replication.PeerAlive, "")}, true},
		{"second", []replication.MemberInfo{member(4, replication.PeerAlive, ""), member(9, replication.PeerAlive, "")}, false},
		{"one is no peer yet", []replication.MemberInfo{member(6, replication.PeerAlive, ""), member(7, replication.PeerAlive, "")}, false},
		{"one has failed", []replication.MemberInfo{member(6, replication.PeerAlive, ""), member(9, replication.PeerFailed, "")}, false},
		{"one was stopped", []replication.MemberInfo{member(6, replication.PeerAlive, ""), member(9, replication.PeerLeft, "")}, false},
		{"one was forgotten", []replication.MemberInfo{member(6, replication.PeerAlive, ""), member(4, replication.PeerFailed, "forgotten")}, true},
		{"all were forgotten", []replication.MemberInfo{member(6, replication.PeerFailed, "forgotten")}, false},
	} {
		if got := leadsComplete(append(c.others, self), peers); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}

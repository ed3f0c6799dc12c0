package peering

import (
	"context"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/replication"
)

// MemberLoop updates the replica and the table of peers when gossip changes.
func (x *Exchange) MemberLoop(ctx context.Context) error {
	logged := make(map[crdt.Origin]membership.Presence)
	for {
		x.followMembers()
		x.logMembers(logged)
		select {
		case <-ctx.Done():
			return nil
		case <-x.Membership.Changed:
		}
	}
}

func (x *Exchange) followMembers() {
	members := x.Membership.Others()
	x.Peers.Update(members)
	members = x.introduced(members) // strangers with the gossip key must not count
	status := make([]replication.PeerStatus, len(members))
	for i, m := range members {
		status[i] = replication.PeerStatus{Node: m.Node, Name: m.Name, Run: m.Run, State: peerStates[m.Presence]}
	}
	x.Replica.Buckets.SetHasOlderMember(slices.ContainsFunc(members, runsOlderRelease))
	x.Replica.Peers.SetPeers(x.Now(), status)
	x.Metrics.memberEvents.Inc()
}

// runsOlderRelease includes a failed member, which may only be cut off.
func runsOlderRelease(m membership.Member) bool {
	return m.Revision < membership.Revision && m.Presence != membership.Left
}

// logMembers writes a line for each process that has joined, left or failed since
// the last call. before is what was logged then.
func (x *Exchange) logMembers(before map[crdt.Origin]membership.Presence) {
	listed := make(map[crdt.Origin]bool)
	members, started := x.Membership.Others(), len(before) == 0
	for _, m := range members {
		listed[m.Run] = true
		if was, known := before[m.Run]; known && was == m.Presence {
			continue
		}
		before[m.Run] = m.Presence
		if failed, found := predecessor(members, m); found && !started {
			x.Log.Warn("a node that has data of its own took the address of a failed member: "+
				"if it belongs to another cluster, stop it and give the clusters different names (--cluster)",
				"member", m.Name, "address", m.Gossip, "failed", failed.Name)
		}
		x.Log.Info("member "+presenceNames[m.Presence], "member", m.Name, "node", m.Node, "address", m.Gossip, "state", m.Phase, "version",
			m.Version)
	}
	for run := range before {
		if !listed[run] {
			delete(before, run)
		}
	}
}

// predecessor finds the failed member whose address a member has that joined with
// data. A new node of this cluster joins without, and an old one is known. Gossip tries
// the addresses of failed members again, so this is how two clusters of one name merge.
func predecessor(members []membership.Member, m membership.Member) (membership.Member, bool) {
	if m.Presence != membership.Alive || m.Phase == health.Joining.String() {
		return membership.Member{}, false
	}
	i := slices.IndexFunc(members, func(o membership.Member) bool {
		return o.Presence == membership.Failed && o.Gossip == m.Gossip && o.Node != m.Node
	})
	if i < 0 {
		return membership.Member{}, false
	}
	return members[i], true
}

var presenceNames = map[membership.Presence]string{membership.Alive: "joined", membership.Failed: "failed", membership.Left: "left"}

var peerStates = map[membership.Presence]replication.PeerState{
	membership.Alive:  replication.PeerAlive,
	membership.Failed: replication.PeerFailed,
	membership.Left:   replication.PeerLeft,
}

// introduced removes the members that are known from gossip only: they have not authenticated
// themselves to this process, and the store has no rows of them.
func (x *Exchange) introduced(members []membership.Member) []membership.Member {
	if !x.Client.Authenticates() {
		return members
	}
	stored := x.StoredNodes()
	return slices.DeleteFunc(slices.Clone(members), func(m membership.Member) bool {
		return !stored[m.Node] && !x.Peers.IsAuthentic(m.Run)
	})
}

// StoredNodes returns the nodes of which this one has, or had, rows.
func (x *Exchange) StoredNodes() map[crdt.NodeID]bool {
	nodes := make(map[crdt.NodeID]bool)
	for _, m := range x.Replica.Peers.Members(x.Now()) {
		nodes[m.Node] = true
	}
	return nodes
}

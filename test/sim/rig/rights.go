package rig

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/escrow"
)

// TransferRights completes the transfers that a machine has begun. All their messages arrive.
func (w *World) TransferRights(m *Machine) {
	var nodes []crdt.NodeID
	peers := make(map[crdt.NodeID]*Machine)
	for _, o := range w.Machines {
		if m.Reaches(o) {
			nodes = append(nodes, o.ID)
			peers[o.ID] = o
		}
	}
	answer := func(round []escrow.Question) {
		for i := range round {
			q, peer := &round[i], peers[round[i].Node]
			given, _, err := peer.Buckets.GiveRights(w.Instant(peer), m.ID, &q.Ask)
			w.Must(err)
			w.Flush(peer)
			q.Answer, q.Answered = given, true
		}
	}
	for _, g := range m.Buckets.Requests.Transfers() {
		m.Buckets.EndTransfer(w.Instant(m), g, g.Collect(nodes, answer))
	}
}

package strict

import (
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
)

const tenant = "default"

func (w *world) newMachine() *machine {
	id := crdt.NodeID(len(w.Machines) + 1)
	return w.AddMachine(id.String(), id)
}

// start starts a process as package node does.
func (w *world) start(m *machine) {
	store := w.OpenDisk(m)
	if m.Copied {
		var err error
		m.Copied, err = replica.HasRights(store, m.ID)
		w.Must(err)
	}
	w.Start(m, replica.Options{
		Store: store, ResidentCells: w.hotCells,
		Default:     ratelimit.Policy{Capacity: size, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(60)},
		Unconfirmed: w.OneIn(2), Copied: m.Copied, RolledBack: func() { m.Copied = true }, MergeInterval: pick(w, 0, time.Minute),
	})
	m.Rights.Confirm(w.Instant(m))
	m.Buckets.Requests.Enable()
}

// tick reports the responding members to a process, and runs its periodic work.
func (w *world) tick(m *machine) {
	var list []replication.PeerStatus
	for _, o := range w.Machines {
		if m.Reaches(o) && !slices.ContainsFunc(list, func(p replication.PeerStatus) bool { return p.Node == o.ID }) {
			list = append(list, replication.PeerStatus{Node: o.ID, Run: o.Run, State: replication.PeerAlive})
		}
	}
	now := w.Instant(m)
	m.Peers.SetPeers(now, list)
	m.Tick(now)
	_, err := m.Rights.Tick(now)
	w.Must(err)
}

func (w *world) collect(m *machine) {
	_, err := m.Collect(w.Instant(m), 100)
	w.Must(err)
}

// synchronise gives all machines time to exchange what they know, so that a change of members may end.
func (w *world) synchronise(*machine) {
	w.Logf("the nodes synchronise")
	for range pick(w, 1, 2, 4) {
		w.exchange()
	}
}

// exchange lets each running machine pull from all others, tick and flush.
func (w *world) exchange() {
	for _, m := range w.Running() {
		w.PullAll(m)
		w.tick(m)
		w.Flush(m)
	}
}

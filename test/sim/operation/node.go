package operation

import (
	"bytes"
	"io"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/clock"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/feature/repair"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/sim/link"
	"github.com/openclaw/clawd/test/sim/rig"
)

// node is a machine whose process carries out the decisions of a repair.Planner. Without a replica,
// the process waits for a donor.
type node struct {
	*rig.Machine
	directory
	clock      *clock.Clock // nil without a process
	rightSince int64        // the true time since which both of its clocks have been right
	isSteady   bool         // for more than a day
	problem    string       // of its status
	planner    *repair.Planner
}

// directory is what a data directory has beside the store.
type directory struct {
	note                          *clock.Note
	history, lost                 *repair.History
	damaged, unreadable, restored bool
	acceptsLoss                   bool
	from                          string
	had                           uint64 // a bit for each write of the ledger
}

func (w *world) emptyDisk(n *node) {
	w.retired = append(w.retired, n.ID)
	n.ID = crdt.NodeID(w.Rand.Uint64() | 1)
	n.Disk = storage.NewMemory()
	n.history = nil
}

// boot starts or resumes the process of a machine.
func (w *world) boot(n *node) {
	w.Resume(n.Machine, false)
	if n.clock != nil {
		return
	}
	booted := w.Now
	uptime := func() time.Duration { return time.Duration(w.Now-booted) * time.Millisecond }
	read := func() (time.Time, time.Duration) { return time.UnixMilli(rig.Epoch + w.Now + n.Offset), uptime() }
	n.clock = clock.New(clock.Source{Read: read, Uptime: uptime})
	if n.note != nil {
		n.clock.Resume(*n.note)
	}
	n.Trusted = n.clock.Instant
	n.rightSince = never
	n.planner = repair.NewPlanner(n.clock)
	if n.unreadable {
		w.setAside(n)
	}
	w.Now++
	w.compareClocks(n)
	w.begin(n)
}

func (w *world) setAside(n *node) {
	n.lost = n.history
	n.damaged = false
	n.unreadable = false
	w.emptyDisk(n)
}

func (w *world) stop(n *node) {
	if n.Runs() {
		_, err := n.Peers.Stop(n.Trusted())
		w.Must(err)
		w.flush(n)
	}
	w.kill(n)
}

func (w *world) kill(n *node) {
	if n.Replica != nil {
		w.Crash(n.Machine)
	}
	n.clock = nil
}

// begin opens the replica of a process, unless the process must wait for a donor.
func (w *world) begin(n *node) {
	own, err := repair.ReadHistory(w.OpenDisk(n.Machine).Queries, n.ID, n.Trusted())
	w.Must(err)
	own.Restored = n.restored
	if n.lost == nil && repair.IsEmpty(own) {
		n.Disk = storage.NewMemory()
		if running := w.running(); len(running) > 0 {
			w.LoadFrom(n.Machine, rig.Pick(&w.World, running...).Machine)
		}
		w.open(n)
		return
	}
	plan, _ := w.decide(n, own)
	for len(plan.Donors) > 0 {
		if w.rebuild(n, own, &plan) {
			w.open(n)
			return
		}
		plan, _ = w.decide(n, own)
	}
	switch plan.Fallback(true) {
	case repair.Wait:
		w.Seen["wait for a donor"]++
	case repair.GiveUp:
		w.setAside(n)
		n.had = 0
		w.open(n)
	case repair.Serve:
		w.open(n)
	}
}

func (w *world) open(n *node) {
	w.Seen["start"]++
	w.Start(n.Machine, replica.Options{
		Store: w.OpenDisk(n.Machine), EndTombstones: w.tombstoneLife, Restored: n.restored,
		Default: ratelimit.Policy{Capacity: 1000, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(1)},
	})
	n.directory = directory{note: n.note, had: n.had}
	w.flush(n)
	w.exchange(n)
	_, err := n.Peers.Resume(n.Trusted())
	w.Must(err)
	w.flush(n)
}

// decide returns the plan of a node, and its relations to the running peers.
func (w *world) decide(n *node, own *repair.History) (repair.Plan, []repair.Peer) {
	s := repair.Situation{Self: n.ID, AcceptsLoss: n.acceptsLoss, From: n.from}
	if n.damaged || n.lost != nil {
		s.Marked = repair.Damaged
	}
	for _, peer := range w.running() {
		if peer == n {
			continue
		}
		relation := repair.Relate(own, peer.history)
		if n.lost != nil {
			relation = repair.RelateLost(n.lost, peer.history)
		}
		s.Peers = append(s.Peers, repair.Peer{Node: peer.ID, Run: peer.Run, Name: peer.Name, Ready: true, Answered: true, Relation: relation})
	}
	plan := n.planner.Plan(s)
	if plan.Problem != n.problem {
		w.Logf("%v has the problem %q: %+v", n, plan.Problem, s.Peers)
	}
	n.problem = plan.Problem
	return plan, s.Peers
}

// rebuild tries the first donor of a plan.
func (w *world) rebuild(n *node, own *repair.History, plan *repair.Plan) (replaced bool) {
	donor := w.nodes[plan.Donors[0].Name[0]-'a']
	next := &rig.Machine{Disk: storage.NewMemory()}
	w.LoadFrom(next, donor.Machine)
	outcome, err := n.planner.Complete(plan, repair.Candidate{
		Donor: donor.Run, Old: w.OpenDisk(n.Machine), Loaded: w.OpenDisk(next), Own: own, Damaged: n.damaged,
	})
	w.Must(err)
	w.Logf("%v loads from %v, with the loss %q", n, donor, outcome.Loss)
	if !outcome.Replaces {
		w.Note(n.Machine, "refused snapshot")
		return false
	}
	n.Disk = next.Disk
	w.Note(n.Machine, "rebuild")
	if n.acceptsLoss {
		w.Note(n.Machine, "accepted loss")
		w.giveUp(n, donor)
	}
	return true
}

// round lets a time pass, and each process do its periodic work once.
func (w *world) round(after time.Duration) {
	w.Now += after.Milliseconds()
	for _, n := range w.nodes {
		if n.clock == nil || n.Suspended {
			continue
		}
		w.compareClocks(n)
		if !n.Runs() {
			w.begin(n)
			continue
		}
		if plan := w.exchange(n); plan.Restarts(len(w.nodes)) { // a restart takes no time, so no node waits for its turn
			w.stop(n)
			w.boot(n)
			continue
		}
		n.Node.Clock.Rewind(n.Trusted().Wall)
		n.Registers.NoteJump(n.clock.LastJump())
		n.Tick(n.Trusted())
		_, err := n.Collect(n.Trusted(), 1000)
		w.Must(err)
		w.flush(n)
		w.push(n.Machine, []*antientropy.Page{n.Peers.IdlePage(n.Trusted())})
		if n.Peers.Replaced() { // a backup lacks a run that a wrong clock has dated later
			w.stop(n)
			w.boot(n)
		}
	}
}

// exchange tells a node of its live peers, and pulls from those that it can merge with.
func (w *world) exchange(n *node) repair.Plan {
	var alive []replication.PeerStatus
	for _, peer := range w.running() {
		if peer != n {
			alive = append(alive, replication.PeerStatus{Node: peer.ID, Name: peer.Name, Run: peer.Run, State: replication.PeerAlive})
		}
	}
	n.Peers.SetPeers(n.Trusted(), alive)
	plan, peers := w.decide(n, n.history)
	for _, p := range peers {
		peer := w.nodes[p.Name[0]-'a']
		if !p.Ahead && link.Pull(w.end(n.Machine), w.end(peer.Machine), link.AllPages) != nil && n.KV.MissedDeletions() {
			w.compareKeys(n, peer, p.Behind)
			w.Pull(n.Machine, peer.Machine, link.AllPages)
		}
	}
	return plan
}

func (w *world) compareKeys(n, peer *node, isBehind bool) {
	w.Note(n.Machine, "comparison of keys")
	_, err := n.KV.CatchUpOnDeletions(keyvalue.Donor{
		Now: n.Trusted, IsBehind: isBehind,
		Wait: func(commit.Wait) error {
			w.Flush(n.Machine)
			return nil
		},
		Snapshot: func() (io.ReadCloser, error) {
			var snapshot bytes.Buffer
			return io.NopCloser(&snapshot), peer.Peers.WriteSnapshot(&snapshot)
		},
	})
	w.Must(err)
}

func (w *world) end(m *rig.Machine) link.End { return link.End{Replica: m.Peers, Now: m.Trusted()} }

// push loses some pages, so that a crash can leave a write on one disk only.
func (w *world) push(from *rig.Machine, pages []*antientropy.Page) {
	for _, page := range pages {
		for _, to := range w.running() {
			if to.Machine != from && !w.OneIn(8) {
				_ = link.Push(w.end(from), w.end(to.Machine), page) // package sim checks which pages a replica rejects
			}
		}
	}
}

// flush stores all that a node has, and compares it with the ledger.
func (w *world) flush(n *node) {
	w.Flush(n.Machine)
	h, err := repair.HistoryOf(n.Replica, n.Trusted())
	w.Must(err)
	n.history, err = antientropy.DecodeHistory(h.Append(nil))
	w.Must(err)
	w.checkWrites(n)
}

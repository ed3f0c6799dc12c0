package operation

import (
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/clock"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/test/sim/rig"
)

// world is one history while it runs.
type world struct {
	rig.World
	nodes         []*node
	writes        []write
	tombstoneLife time.Duration
	restoredAt    int           // the number of writes at the last restore
	retired       []crdt.NodeID // whose disks are gone
}

// Run executes the history of a seed, and returns an error if a promise was broken. It adds the
// events to seen, and describes them to story unless that is nil.
func Run(seed uint64, seen rig.Seen, story io.Writer) (err error) {
	w := &world{World: rig.World{Rand: rand.New(rand.NewPCG(seed, 1)), Seen: seen, Story: story}}
	w.tombstoneLife = rig.Pick(&w.World, keyvalue.TombstoneLife, keyvalue.CrowdedTombstoneLife)
	w.Send = w.push
	defer rig.Catch(seed, &err)
	machines, steps := Draw(seed, 8+int(seed%3)*6)
	for i := range machines {
		w.nodes = append(w.nodes, &node{Machine: w.AddMachine(string(rune('a'+i)), 0)})
		w.emptyDisk(w.nodes[i])
	}
	for _, s := range steps {
		w.Logf("== %v", s)
		for _, i := range s.Machines {
			w.happen(s, w.nodes[i])
		}
		w.pass(s.Then)
	}
	w.recover()
	return nil
}

func (w *world) happen(s Step, n *node) {
	switch s.Event {
	case Work:
		w.work(n)
	case Start:
		w.boot(n)
	case Stop:
		w.stop(n)
	case Crash:
		w.kill(n)
	case Pause:
		if n.Runs() {
			w.Suspend(n.Machine)
		}
	case LoseDisk:
		w.kill(n)
		w.emptyDisk(n)
		n.directory = directory{}
	case Damage:
		if n.history != nil {
			w.kill(n)
			n.damaged = true
			n.unreadable = w.OneIn(2)
			w.boot(n)
		}
	case BackUp:
		if n.Runs() {
			n.Backup = n.Disk.Clone()
		}
	case Restore:
		if n.Backup != nil {
			w.kill(n)
			w.Note(n.Machine, "restore")
			n.Disk = n.Backup.Clone()
			n.directory = directory{note: new(clock.NoteOfBackup()), restored: true}
			w.restoredAt = len(w.writes)
			w.boot(n)
		}
	case WrongClock:
		w.kill(n)
		n.Offset = s.Error.Milliseconds()
		w.boot(n)
	}
}

// pass lets the nodes run for a time. Collection needs several rounds that are minutes apart.
func (w *world) pass(d time.Duration) {
	if d == 0 {
		return
	}
	w.settle()
	if d < time.Hour {
		w.Now += d.Milliseconds()
		return
	}
	w.round(11 * time.Minute)
	w.correctClocks()
	w.advise()
	w.round(d)
	for range 3 {
		w.round(11 * time.Minute)
	}
}

func (w *world) correctClocks() {
	for _, n := range w.nodes {
		n.Offset = 0
	}
	w.round(time.Minute)
}

// settle runs until the nodes start and rebuild no more.
func (w *world) settle() {
	for calm, rounds := 0, 0; calm < 2; rounds++ {
		before := w.Seen["start"]
		w.round(5 * time.Second)
		calm++
		if w.Seen["start"] != before {
			calm = 0
		}
		if rounds > 30 {
			w.Fail("remedy: the nodes rebuild without an end")
		}
	}
	w.checkStatus()
}

func (w *world) running() []*node {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return !n.Runs() })
}

// compareClocks gives a node the readings of all processes, also of those that still load.
func (w *world) compareClocks(n *node) {
	var readings []clock.Reading
	for _, peer := range w.nodes {
		if peer != n && peer.clock != nil && !peer.Suspended {
			readings = append(readings, clock.Reading{Node: peer.ID, Mono: n.Trusted().Mono, PeerPulses: peer.clock.Describe()})
		}
	}
	n.clock.Follow(readings, n.Runs())
	n.note = new(n.clock.Note())
	w.checkClock(n)
}

// advise removes the members whose disks are gone, as the status of the others asks.
func (w *world) advise() {
	for _, n := range w.running() {
		for _, m := range n.Peers.Members(n.Trusted()) {
			if m.Gone == "" && slices.Contains(w.retired, m.Node) {
				_, err := n.Peers.Forget(n.Trusted(), m.Node)
				w.Logf("%v forgets %v: %v", n, m.Node, err)
			}
		}
	}
}

// recover follows the remaining advice, the harmless choice first: it starts all members.
func (w *world) recover() {
	w.Logf("== the operator takes over")
	w.correctClocks()
	for _, i := range w.Rand.Perm(len(w.nodes)) {
		w.boot(w.nodes[i])
	}
	for range 2 * len(w.nodes) {
		w.settle()
		if !w.acceptOneLoss() {
			break
		}
	}
	w.pass(3 * day)
	w.settle()
	w.checkEnd()
}

// acceptOneLoss decides for the first running node wherever a status offers that choice.
func (w *world) acceptOneLoss() (accepted bool) {
	keep := ""
	if running := w.running(); len(running) > 0 {
		keep = running[0].Name
	}
	for _, n := range w.nodes {
		offersChoice := strings.Contains(n.problem, " "+keep+" lacks ") || keep == ""
		if offersChoice && strings.Contains(n.problem, "accept-loss") {
			w.Logf("%v says: %s", n, n.problem)
			n.acceptsLoss = true
			n.from = keep
			return true
		}
	}
	return false
}

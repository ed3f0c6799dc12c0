package admin

import (
	"context"
	"encoding/binary"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/service"
	"github.com/openclaw/clawd/internal/service/webhook"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/sim/link"
	"github.com/openclaw/clawd/test/sim/rig"
)

const (
	tenant = api.DefaultTenant
	// stepMS separates two events. The clocks differ by less, so all nodes agree on which change is the later one.
	stepMS = 1000
	// maxRests keeps a schedule within the day for which nodes resolve duplicates.
	maxRests = 12
)

// Seen counts the events of schedules.
type Seen = rig.Seen

type machine = rig.Machine

// world is one schedule while it runs.
type world struct {
	rig.World
	books

	services  map[*machine]*service.Service
	customers map[string]*customer
	secrets   io.Reader
	adminKey  string
	rests     int

	residentCells int // of each node; 0 is the default
}

var recorder = sync.OnceValue(func() *telemetry.Recorder {
	return telemetry.NewRecorder(telemetry.NewRegistry(prometheus.NewRegistry()), -1)
})

// Run executes the schedule of a seed, and returns an error if a promise was broken or a replica failed. It adds the events to seen, and
// describes them to story unless that is nil.
func Run(seed uint64, seen Seen, story io.Writer) (err error) {
	w := newWorld(seed, seen, story)
	defer rig.Catch(seed, &err)
	w.begin(pick(w, 2, 3, 3))
	w.found()
	events := w.events()
	steps := pick(w, 15, 40, 80)
	for range steps {
		w.Now += stepMS
		if m := pick(w, w.Machines...); m.Runs() {
			pick(w, events...)(m)
		} else if w.OneIn(2) {
			w.revive(m)
		}
	}
	w.settle()
	w.check()
	return nil
}

func newWorld(seed uint64, seen Seen, story io.Writer) *world {
	var key [32]byte
	binary.LittleEndian.PutUint64(key[:], seed)
	w := &world{
		World:    rig.World{Rand: rand.New(rand.NewPCG(seed, 0xad31)), Seen: seen, Story: story},
		books:    books{subjects: make(map[string]*subject)},
		services: make(map[*machine]*service.Service), secrets: rand.NewChaCha8(key),
	}
	w.customers = make(map[string]*customer)
	for _, name := range customerNames {
		w.customers[name] = new(customer)
	}
	w.Send = w.push
	return w
}

// begin starts a cluster that has an administrator, a price, and its division of strict limits.
func (w *world) begin(nodes int) {
	skewed := w.OneIn(3)
	for i := range nodes {
		m := w.AddMachine(string(rune('a'+i)), crdt.NodeID(w.Rand.Uint64()|1))
		if skewed {
			m.Offset = w.Rand.Int64N(stepMS / 2)
		}
		w.start(m)
	}
	for _, m := range w.Machines {
		w.gossip(m)
	}
	first := w.Machines[0]
	key, err := w.services[first].Admin.CreateAPIKey(context.Background(), w.admin(first), wire.NewAPIKey{Role: string(access.Admin)})
	w.Must(err)
	w.adminKey = key.Key
	w.setPrice(first)
	w.exchange()
	for range 10 {
		if !slices.ContainsFunc(w.Machines, func(m *machine) bool { return !w.prepare(m) }) {
			return
		}
		w.exchange()
	}
	w.Fail("the nodes do not divide the strict limits")
}

// events returns what may happen on a running machine, each as often as it is likely. A schedule has only some kinds of changes and
// faults, since a bug often needs several of one kind.
func (w *world) events() (list []func(*machine)) {
	add := func(times int, events ...func(*machine)) { list = append(list, slices.Repeat(events, times)...) }
	add(pick(w, 1, 4, 10), w.PullAny)
	add(1, w.tick)
	add(pick(w, 0, 4, 8), w.call)
	for _, change := range []func(*machine){
		w.putTeam, w.replaceTeam, w.renameTeam, w.deleteTeam, w.nestTeam, w.putMember, w.moveMember, w.removeMember, w.rotateKey,
		w.revokeKey, w.createBudgetKey, w.deleteKeyPolicy, w.setPrice, w.beginLateBudget, w.assign, w.togglePlan, w.serveCustomer,
	} {
		add(pick(w, 0, 1, 3), change)
	}
	for _, fault := range []func(*machine){w.Crash, w.Partition, w.Suspend, w.rest} {
		add(pick(w, 0, 0, 1, 2), fault)
	}
	return list
}

// start starts a process with its service.
func (w *world) start(m *machine) {
	process := service.NewProcess(service.Options{
		Now: func() crdt.Instant { return w.Instant(m) },
		Wait: func(context.Context, commit.Wait) error {
			w.TransferRights(m)
			w.Flush(m)
			return nil
		},
		Guard: access.NewGuard(access.Options{}), Telemetry: recorder(), Logger: slog.New(slog.DiscardHandler), Random: w.secrets,
		Notify: func(webhook.Event) {}, Name: func() string { return m.Name }, FlushFails: func() bool { return false },
	})
	process.Guard.Load(func() {
		w.Start(m, replica.Options{
			Store: w.OpenDisk(m), Setting: process.LearnSetting, PageRows: pick(w, 1, 3, 100),
			ResidentCells: w.residentCells,
			Default:       ratelimit.Policy{Capacity: 1000, RefillRate: ratelimit.Whole(1000), IntervalSeconds: ratelimit.Whole(1)},
		})
	})
	w.services[m] = process.Load(m.ID, m.Replica, nil)
	w.gossip(m)
}

// admin returns the administrator as a machine knows them.
func (w *world) admin(m *machine) *access.Caller {
	by, _ := w.services[m].Guard.Identify([]byte(w.adminKey), access.Local, w.Instant(m).Wall)
	return by
}

// prepare reports whether a machine can store a strict limit without waiting.
func (w *world) prepare(m *machine) bool {
	for range 3 {
		ready, _, err := m.Rights.Prepare(w.Instant(m))
		w.Must(err)
		if ready {
			return true
		}
		w.Flush(m)
	}
	return false
}

func (w *world) gossip(m *machine) {
	var list []replication.PeerStatus
	for _, o := range w.Machines {
		if m.Reaches(o) {
			list = append(list, replication.PeerStatus{Node: o.ID, Run: o.Node.Run, State: replication.PeerAlive})
		} else if o != m {
			list = append(list, replication.PeerStatus{Node: o.ID, State: replication.PeerFailed})
		}
	}
	m.Peers.SetPeers(w.Instant(m), list)
}

// push delivers the pages of a flush to some of the peers.
func (w *world) push(from *machine, pages []*antientropy.Page) {
	for _, to := range w.Machines {
		if len(pages) == 0 || !from.Reaches(to) || !w.OneIn(3) {
			continue
		}
		for _, page := range pages {
			err := link.Push(link.End{Replica: from.Peers, Now: w.Instant(from)}, link.End{Replica: to.Peers, Now: w.Instant(to)}, page)
			w.Logf("%v pushes to %v: %v", from, to, err)
			if err != nil {
				break
			}
		}
	}
}

func (w *world) tick(m *machine) {
	w.gossip(m)
	m.Tick(w.Instant(m))
	_, err := m.Rights.Tick(w.Instant(m))
	w.Must(err)
	m.Node.RequestFull()
	w.Flush(m)
}

// rest lets an hour pass, so that schedules reach the next day.
func (w *world) rest(m *machine) {
	if w.rests < maxRests {
		w.rests++
		w.Now += rig.HourMS
		w.Note(m, "rest")
	}
}

func (w *world) revive(m *machine) {
	w.Resume(m, false)
	if m.Replica == nil {
		w.start(m)
	}
}

// exchange lets each running machine pull from all others, tick and flush.
func (w *world) exchange() {
	for _, m := range w.Running() {
		w.PullAll(m)
		w.tick(m)
	}
}

// settle ends all faults, and lets the nodes converge.
func (w *world) settle() {
	w.Logf("the faults end")
	for _, m := range w.Machines {
		m.Side = 0
		w.revive(m)
	}
	for range 5 {
		w.Now += antientropy.RelayAfter.Milliseconds()
		w.exchange()
	}
}

func pick[T any](w *world, of ...T) T { return rig.Pick(&w.World, of...) }

func (w *world) fail(promise, format string, args ...any) {
	w.Fail(promise+": "+format, args...)
}

package store

import (
	"fmt"
	"io"
	"math/rand/v2"
	"slices"

	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/test/sim/rig"
)

const (
	hourMS = rig.HourMS
	dayMS  = 24 * hourMS
)

// Seen counts the events of schedules.
type Seen = rig.Seen

type machine = rig.Machine

// world is one schedule while it runs.
type world struct {
	rig.World
	account

	skewed   bool // clocks may differ
	stepping bool // by up to two hours; else by less than half a window
	lostDisk bool
	changes  []int // from which useOwnKey draws; nil = all
	rests    int
	pushes   []push
	clients  []*client
	limiters []*client
	watcher  watcher
}

// Run executes the schedule of a seed, and returns an error if a promise was broken or a replica failed. It adds the events to seen, and
// describes them to story unless that is nil.
func Run(seed uint64, seen Seen, story io.Writer) error {
	return newWorld(seed, seen, story).play(seed, seed%4 == 3)
}

func (w *world) play(seed uint64, changesTypes bool) (err error) {
	defer rig.Catch(seed, &err)
	w.begin()
	events := w.events()
	for range pick(w, 60, 150, 300) {
		w.Now++
		if m := pick(w, w.Machines...); m.Runs() {
			pick(w, events...)(m)
		} else if w.OneIn(3) {
			w.revive(m)
		}
		w.respond()
	}
	if seed%4 == 2 {
		w.contend()
	}
	if changesTypes && !w.stepping {
		w.changeTypes()
	}
	w.settle()
	w.check()
	return nil
}

func newWorld(seed uint64, seen Seen, story io.Writer) *world {
	w := &world{World: rig.World{Rand: rand.New(rand.NewPCG(seed, 0x5707e)), Seen: seen, Story: story}}
	w.Send = w.send
	return w
}

// contend lets the clients overwrite each other's writes, while the machines have just heard from each other and get no pushes. They
// refuse relayed pages then, so an answer to a pull may lack both a write and the one that has replaced it.
func (w *world) contend() {
	w.exchange()
	useShared := func(m *machine) { w.request(m, w.useShared) }
	for range 100 {
		w.Now++
		if m := pick(w, w.Machines...); m.Runs() {
			pick(w, useShared, useShared, w.PullAny)(m)
			w.Flush(m)
			w.checkSessions(m)
		}
		w.respond()
	}
}

// changeTypes lets one client change the expiry and the type of its key again and again, while the
// machines restart. A machine pulls only what a request waits for, so it often skips a change.
func (w *world) changeTypes() {
	c := w.clients[1]
	w.changes = []int{setValue, setExpiry, setExpiry, setExpiry, setExpiry, count, count}
	for range 100 {
		w.Now++
		m := pick(w, w.Machines...)
		m.Side = 0
		w.revive(m)
		if !m.Runs() {
			continue
		}
		w.requestOf(c, m, w.useOwnKey)
		w.passTime(pick[int64](w, 0, 0, 4_000, 40_000))
		if w.OneIn(8) {
			w.crash(m)
		}
	}
}

func (w *world) begin() {
	w.skewed, w.window.first = w.OneIn(3), pick[int64](w, 0, 0, 100)
	w.stepping = w.skewed && w.OneIn(2)
	for range pick(w, 2, 3, 3) {
		m := w.newMachine()
		if w.skewed {
			m.Offset = w.Rand.Int64N(windowMS / 2)
		}
		w.start(m)
	}
	w.exchange()
	if w.OneIn(3) {
		w.endFirstTombstone()
	}
	for i := range 2 {
		w.limiters = append(w.limiters, &client{name: fmt.Sprint("limiter", i), careless: true})
	}
	for i := range 3 {
		w.clients = append(w.clients, &client{name: fmt.Sprint("client", i), careless: i == 0 && !w.skewed, shared: map[string]keyvalue.Entry{}})
		w.newKey(w.clients[i])
	}
}

// events returns what may happen on a running machine, each as often as it is likely. A schedule has only some kinds of requests and
// faults, since a bug often needs several of one kind.
func (w *world) events() (list []func(*machine)) {
	add := func(times int, events ...func(*machine)) { list = append(list, slices.Repeat(events, times)...) }
	add(6, w.FlushHalf, w.FlushHalf, w.deliver)
	add(2, w.pass, w.PullAny, w.tick)
	add(1, w.collect)
	for _, call := range []func(*client, *machine){w.useOwnKey, w.useOwnKey, w.useShared, w.useSet, w.useWindow, w.writeToMajority} {
		add(pick(w, 0, 2, 8), func(m *machine) { w.request(m, call) })
	}
	for _, fault := range []func(*machine){w.crash, w.Partition, w.Suspend, w.RefuseFlush, w.fillDisk, w.join} {
		add(pick(w, 0, 0, 1, 2), fault)
	}
	add(pick(w, 0, 0, 0, 1), w.loseDisk)
	add(pick(w, 0, 2), w.follow)
	add(pick(w, 0, 0, 1), w.rest, w.collect)
	add(pick(w, 0, 0, 8), func(m *machine) { w.limit(m, w.useScript) })
	if w.stepping {
		add(2, w.StepClock)
	} else {
		add(pick(w, 0, 8), func(m *machine) { w.limit(m, w.useCommands) })
	}
	return list
}

// pass lets time pass. It first ends the flushes that requests wait for: a node assumes that a peer needs less than a second for that.
func (w *world) pass(*machine) { w.passTime(w.Rand.Int64N(pick[int64](w, 200, 1_000, 5_000, 60_000))) }

func (w *world) passTime(ms int64) {
	for _, c := range w.everyClient() {
		if c.open == nil || c.open.flush == 0 {
			continue
		}
		if !c.open.at.Runs() {
			return
		}
		w.Flush(c.open.at)
	}
	w.respond()
	w.Now += ms
}

// maxRests keeps a schedule shorter than the expiries of a day.
const maxRests = 8

// rest lets the life of a tombstone pass, and the machines exchange changes before and afterwards.
func (w *world) rest(m *machine) {
	if w.rests == maxRests {
		return
	}
	w.rests++
	w.Note(m, "rest")
	w.exchange()
	w.exchange()
	w.passTime(hourMS)
	w.exchange()
}

// endFirstTombstone begins a schedule in a cluster whose members have all made their statements about tombstones.
func (w *world) endFirstTombstone() {
	m := w.Machines[0]
	_, err := m.KV.Update(w.Instant(m), tenant, func(t *keyvalue.Txn) error { return second(t.Delete("first", nil)) })
	w.Must(err)
	for range 2 {
		w.rest(m)
		w.collect(m)
	}
}

func pick[T any](w *world, of ...T) T { return rig.Pick(&w.World, of...) }

func (w *world) fail(promise, format string, args ...any) {
	w.Fail("%s: %s", promise, fmt.Sprintf(format, args...))
}

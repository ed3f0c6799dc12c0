package strict

import (
	"cmp"
	"io"
	"math/rand/v2"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/sim/rig"
)

// Seen counts the events of schedules.
type Seen = rig.Seen

type machine = rig.Machine

// world is one schedule while it runs.
type world struct {
	rig.World
	account

	agents     []string // that this schedule uses
	durability ratelimit.Durability
	hotCells   int // in memory; the seed decides unless it is set at the start
	gone       []crdt.NodeID
	calls      []*call
	gathers    []*gather
}

// Run executes the schedule of a seed, and returns an error if a limit was exceeded or unusable, or a replica failed.
// It adds the events to seen, and describes them to story unless that is nil.
func Run(seed uint64, seen Seen, story io.Writer) error {
	return newWorld(seed, seen, story).run(seed)
}

func (w *world) run(seed uint64) (err error) {
	defer func() {
		for _, g := range w.gathers {
			g.stop()
		}
	}()
	defer rig.Catch(seed, &err)
	if w.OneIn(8) {
		w.runOrderly()
		return nil
	}
	w.begin(1, pick(w, agents...), pick(w, agents...))
	events := w.events()
	for range pick(w, 60, 150, 300) {
		m := pick(w, w.Machines...)
		if m.Runs() {
			pick(w, events...)(m)
		} else if w.OneIn(3) {
			w.revive(m)
		}
	}
	w.end()
	return nil
}

func newWorld(seed uint64, seen Seen, story io.Writer) *world {
	return &world{
		World:   rig.World{Rand: rand.New(rand.NewPCG(seed, 0x571c7)), Seen: seen, Story: story},
		account: account{taken: make(map[string][]taking), spent: make(map[string]map[int64]int64)},
	}
}

// end consumes the remainder: now, or when the buckets are full, and then that of the previous period.
func (w *world) end() {
	w.Now += pick[int64](w, 0, 60_000)
	for _, m := range w.Machines {
		w.revive(m)
	}
	w.drain(nil)
	if !slices.Contains(w.agents, rollAgent) {
		return
	}
	for _, m := range w.Machines {
		if m.Runs() {
			w.crash(m) // within one process, periods never go back
			m.Offset -= hourMS
			w.start(m)
		}
	}
	w.takeAll()
}

// events returns what may happen on a running machine, each as often as it is likely. A schedule has only some kinds
// of faults, since a bug often needs several of one kind.
func (w *world) events() (list []func(*machine)) {
	add := func(times int, events ...func(*machine)) { list = append(list, slices.Repeat(events, times)...) }
	add(12, w.transfer)
	add(6, w.resume, w.FlushHalf)
	add(pick(w, 2, 8), w.request)
	add(pick(w, 0, 0, 1), w.drain)
	add(3, w.pass, w.PullAny, w.tick, w.endHold)
	add(1, w.synchronise, w.collect)
	for _, fault := range []func(*machine){
		w.crash, w.Partition, w.Suspend, w.StepClock, w.RefuseFlush, w.join, w.remove, w.passHours, w.stop,
	} {
		add(pick(w, 0, 0, 1, 2), fault)
	}
	add(pick(w, 0, 0, 0, 1), w.backUp, w.restore)
	add(pick(w, 0, 0, 0, 2), w.stop, w.stopAndCrash, w.synchronise, w.synchronise)
	add(pick(w, 0, 0, 0, 1), w.beginToLeave, w.join, w.synchronise)
	if slices.Contains(w.agents, switchAgent) {
		add(4, w.switchPolicy)
		add(1, w.crash, w.drain)
	}
	return list
}

// begin starts a cluster, and stores the policies as soon as its members have agreed on a roster.
func (w *world) begin(leastNodes int, used ...string) {
	w.durability = pick(w, ratelimit.Async, ratelimit.Reserve, ratelimit.Sync)
	w.hotCells = cmp.Or(w.hotCells, pick(w, 1, 1000))
	w.agents = slices.Compact(used)
	for range max(leastNodes, pick(w, 1, 2, 2, 3, 3)) {
		w.start(w.newMachine())
	}
	w.synchronise(nil)
	first := w.Machines[0]
	w.backUp(pick(w, w.Machines...))
	for round := 0; ; round++ {
		ready, _, err := first.Rights.Prepare(w.Instant(first))
		w.Must(err)
		if ready {
			break
		}
		if round == 5 {
			w.Fail("a healthy cluster does not agree on a roster")
		}
		w.synchronise(nil)
	}
	for _, agent := range w.agents {
		for _, p := range w.policiesOf(agent) {
			w.put(first, p)
		}
	}
	w.Flush(first)
	if !w.OneIn(4) {
		w.synchronise(nil)
	}
}

func (w *world) put(m *machine, p ratelimit.Policy) {
	_, _, _, err := m.Config.PutPolicy(w.Instant(m), tenant, p, nil)
	w.Must(err)
}

func (w *world) pass(*machine) { w.Now += w.Rand.Int64N(pick[int64](w, 200, 5_000, 60_000)) }

func (w *world) passHours(*machine) { w.Now += w.Rand.Int64N(2 * hourMS) }

func pick[T any](w *world, of ...T) T { return rig.Pick(&w.World, of...) }

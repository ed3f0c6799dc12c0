package strict

import (
	"slices"
	"time"

	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/sim/rig"
)

// A limiter that denies everything exceeds no limit. So some schedules have orderly changes only, and must then admit all that is
// left of a budget, of a refilling limit or of a limit of concurrency.

// stop ends a process as SIGTERM does. Its peers may miss the last flush.
func (w *world) stop(m *machine) {
	w.leaveRoster(false, pick(w, 0, 1, 2, 8, 8), m)
	w.handOver(m, false)
	for _, o := range w.Machines {
		w.Pull(o, m, pick(w, 0, 1, 100, 100))
	}
	w.crash(m)
}

// beginToLeave asks for a roster without a machine, which serves calls until a later event stops it.
func (w *world) beginToLeave(m *machine) { w.leaveRoster(true, 0, m) }

// leaveRoster lets machines wait for a roster without them, for up to a number of exchanges.
func (w *world) leaveRoster(permanent bool, exchanges int, machines ...*machine) {
	for _, m := range machines {
		w.tick(m)
		if m.Rights.Leave(w.Instant(m), permanent) {
			w.Note(m, "node leaves the roster")
		}
	}
	for ; exchanges > 0 && slices.ContainsFunc(machines, func(m *machine) bool { return m.Rights.Leaving() }); exchanges-- {
		w.exchange()
	}
}

// handOver hands over the budgets of a machine, and makes its last flush.
func (w *world) handOver(m *machine, permanent bool) {
	w.calls = slices.DeleteFunc(w.calls, func(c *call) bool { return c.at == m })
	handed, err := m.Rights.Stop(w.Instant(m), permanent)
	w.Must(err)
	if handed {
		w.Note(m, "will")
	}
	if m.Flushing != nil {
		w.FlushHalf(m)
	}
	m.Flushing, err = m.Peers.BeginLastFlush(w.Instant(m))
	w.Must(err)
	w.FlushHalf(m)
}

// stopAndCrash crashes a machine while it stops.
func (w *world) stopAndCrash(m *machine) {
	_, err := m.Rights.Stop(w.Instant(m), false)
	w.Must(err)
	w.FlushHalf(m)
	w.crash(m)
}

// converge lets the running machines complete all that they have begun.
func (w *world) converge() {
	for range 8 {
		w.exchange()
	}
	w.Now += 35_000 // ends all pauses between questions
}

// runOrderly runs a schedule without faults, within one period of the budget.
func (w *world) runOrderly() {
	w.begin(1, pick(w, heldAgent, heldAgent, slowAgent, slowAgent, placesAgent))
	w.converge()
	for range pick(w, 3, 6, 10) {
		running := w.Running()
		m := pick(w, running...)
		w.consume(m, pick[int64](w, 0, 0, 1, 2))
		if w.agents[0] == heldAgent && w.OneIn(2) {
			w.holdOrSettle(m)
		}
		switch change := w.Rand.IntN(5); {
		case change == 0:
			exchanges := 20
			if w.agents[0] == heldAgent && w.OneIn(2) { // budgets need no new roster; each machine is then a recipient that stops, too
				exchanges = 0
			}
			w.stopTogether(exchanges, running)
			for _, o := range running {
				w.revive(o)
			}
		case change == 1:
			w.revive(pick(w, w.Machines...))
		case change == 2 || len(running) == 1:
			w.join(m)
		case change == 3:
			w.stopTogether(20, running[:1+w.Rand.IntN(len(running)-1)])
		case w.agents[0] == heldAgent && w.OneIn(2):
			w.loseAndRedivide(m)
		default:
			w.retire(m)
		}
		w.converge()
		w.reviveKeepers()
		w.checkSpread()
	}
	for range 100 {
		if w.agents[0] == heldAgent {
			w.endHold(pick(w, w.Running()...))
		}
	}
	w.converge()
	w.checkEqualParts()
	w.useUp()
	w.Seen["orderly schedule"]++
	w.checkUsed()
}

// retire is clawd members leave.
func (w *world) retire(m *machine) {
	w.leaveRoster(true, 20, m)
	w.handOver(m, true)
	_, err := m.Peers.Leave(w.Instant(m))
	w.Must(err)
	w.Flush(m)
	w.depart(m)
	w.gone = append(w.gone, m.ID)
}

// reviveKeepers follows the advice of the status: it starts the members that have kept their rights.
func (w *world) reviveKeepers() {
	keepers := w.Running()[0].Buckets.Shares().Stopped()
	for _, id := range keepers {
		w.Note(w.Machines[id-1], "node keeps its rights")
		w.revive(w.Machines[id-1])
	}
	if len(keepers) > 0 {
		w.converge()
	}
}

// checkSpread fails if one of several running machines has most of the budgets.
func (w *world) checkSpread() {
	running := w.Running()
	for patience := 3; len(running) > 1; patience-- { // a node gives to one member at a time
		node, part := running[0].Buckets.Shares().Largest(w.Instant(running[0]).Wall)
		if part < 0.501 {
			return
		}
		if patience == 0 {
			w.Fail("node %d has %.2f of the budgets", node, part)
		}
		w.converge()
	}
}

// useUp takes all that the running machines admit, with transfers.
func (w *world) useUp() {
	for range 2 {
		for _, m := range w.Running() {
			for w.consume(m, 1) {
			}
		}
		w.converge()
	}
}

func (w *world) spentOfFirstPeriod() int64 { return w.spent[heldAgent][rig.Epoch/hourMS*hourMS+hourMS] }

// holdOrSettle opens a hold that outlasts the following changes, or settles one.
func (w *world) holdOrSettle(m *machine) {
	if w.OneIn(4) {
		w.endHold(m)
		return
	}
	c := w.newCall(m, heldAgent, pick[int64](w, 1, 2, 3))
	c.q.TTL = 10 * time.Hour
	if w.complete(c) {
		w.Seen["hold that is open during an orderly change"]++
	}
}

// checkEqualParts fails if a running machine still waits for its part of the budgets.
func (w *world) checkEqualParts() {
	for _, m := range w.Running() {
		if m.Rights.Joining() {
			w.Fail("%v never gets its part", m)
		}
	}
}

// loseAndRedivide forgets a machine that has crashed after its peers received its consumption. The operator then risks nothing.
func (w *world) loseAndRedivide(m *machine) {
	for range 100 { // only a node that stops in order passes on its holds
		w.endHold(m)
	}
	w.converge()
	w.depart(m)
	w.forgetAndRedivide(m)
}

// forgetAndRedivide is clawd members forget --accept-risk.
func (w *world) forgetAndRedivide(m *machine) {
	w.gone = append(w.gone, m.ID)
	o := pick(w, w.Running()...)
	_, err := o.Peers.Forget(w.Instant(o), m.ID)
	w.Must(err)
	w.tick(o)
	if o.Rights.Redivide(w.Instant(o)) == 0 {
		w.Fail("%v refuses to divide the budgets again", o)
	}
	w.Note(o, "new division")
}

// checkUsed fails unless the clients have got the whole limit of an orderly schedule.
func (w *world) checkUsed() {
	var got, want int64
	switch w.agents[0] {
	case heldAgent:
		got, want = w.spentOfFirstPeriod()/ratelimit.Token, size
	case slowAgent:
		for _, t := range w.taken[slowAgent] {
			got += t.amount / ratelimit.Token
		}
		want = size
	default: // the holds of a node that has left for good are abandoned, but still occupy places
		got, want = int64(len(w.holds)), places
	}
	if got != want {
		w.Fail("after orderly changes, %d of %d are usable by %s", got, want, w.agents[0])
	}
}

// stopTogether stops machines at the same time, after up to a number of exchanges.
func (w *world) stopTogether(exchanges int, machines []*machine) {
	w.leaveRoster(false, exchanges, machines...)
	for _, m := range machines {
		w.handOver(m, false)
	}
	for _, m := range machines {
		w.depart(m)
	}
}

// depart ends a process after its peers have received everything.
func (w *world) depart(m *machine) {
	for _, o := range w.Machines {
		w.Pull(o, m, 100)
	}
	w.crash(m)
}

// consume makes a call whose messages all arrive, and reports whether it was allowed.
func (w *world) consume(m *machine, tokens int64) bool {
	if tokens == 0 {
		return false
	}
	c := w.newCall(m, w.agents[0], tokens)
	if c.q.TTL > 0 {
		c.q.TTL = 10 * time.Hour
	}
	return w.complete(c)
}

// complete is consume for any call.
func (w *world) complete(c *call) bool {
	for answered := false; !answered; w.Flush(c.at) {
		answered = w.advance(c)
		w.TransferRights(c.at)
	}
	return c.out.Decision.Allowed
}

package strict

import (
	"io"
	"testing"

	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/sim/rig"
)

func TestNoScheduleOfTheRunbookCostsMoreThanItStates(t *testing.T) {
	for seed := uint64(1); seed <= *schedules/4; seed++ {
		if err := runRunbook(seed, nil); err != nil {
			_ = runRunbook(seed, t.Output()) // it fails in the same way
			t.Fatalf("seed %d: promise: %v", seed, err)
		}
	}
}

// runbookNodes divides the size of a budget.
const runbookNodes = 3

// runRunbook lets an idle node fail, and follows one of the two remedies of the runbook.
func runRunbook(seed uint64, story io.Writer) (err error) {
	w := newWorld(seed, Seen{}, story)
	defer rig.Catch(seed, &err)
	w.begin(runbookNodes, heldAgent)
	w.converge()
	pick(w, w.restoreAndRestart, w.forgetDuringHolds, w.forgetDuringHolds, w.forgetDuringHolds)(pick(w, w.Machines...))
	return nil
}

// restoreAndRestart starts a node on its backup, which costs its part. Restarts of the other nodes must cost nothing more.
func (w *world) restoreAndRestart(failed *machine) {
	w.backUp(failed)
	w.restore(failed)
	healthy := w.Running()
	w.revive(failed)
	w.converge()
	for range pick(w, 1, 2, 4) {
		m := pick(w, healthy...)
		w.consume(m, pick[int64](w, 0, 1))
		w.stopTogether(20, []*machine{m})
		w.converge()
		w.revive(m)
		w.converge()
	}
	w.useUp()
	const want = size - size/runbookNodes
	if got := w.spentOfFirstPeriod() / ratelimit.Token; got != want {
		w.Fail("beside a restored node, %d of %d are usable", got, want)
	}
}

// forgetDuringHolds divides the budget again while the holds of the other nodes end. The failed node has spent nothing, so the
// operator risks nothing.
func (w *world) forgetDuringHolds(failed *machine) {
	w.depart(failed)
	for range pick(w, 2, 4) {
		w.holdOrSettle(pick(w, w.Running()...))
	}
	w.converge()
	w.forgetAndRedivide(failed)
	step := func(m *machine) {
		w.PullAll(m)
		w.tick(m)
		w.Flush(m)
	}
	restart := func(m *machine) {
		w.Flush(m)
		w.crash(m)
		w.revive(m)
	}
	events := []func(*machine){step, step, step, step, w.endHold, pick(w, step, restart), pick(w, step, w.PullAny)}
	for range 40 {
		w.Now++
		pick(w, events...)(pick(w, w.Running()...))
	}
	w.converge()
	w.useUp()
}

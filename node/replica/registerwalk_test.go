package replica

import (
	"strconv"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
)

// storedIn counts the registers of a space on the disk.
func (h *host) storedIn(space byte) (n int) {
	h.w.t.Helper()
	h.flush()
	if err := h.store.Registers(string(space), "", func(string, crdt.Register) bool { n++; return true }); err != nil {
		h.w.t.Fatal(err)
	}
	return n
}

func (h *host) billMany(name string, n int) {
	for i := range n {
		h.bill(h.w.event(name + strconv.Itoa(i)))
	}
	h.flush()
}

func (h *host) collectRound() (steps int) {
	h.w.t.Helper()
	for more := true; more; steps++ {
		var err error
		if more, err = h.CollectRegisters(h.w.now); err != nil {
			h.w.t.Fatal(err)
		}
	}
	return steps
}

// Each round receives several times as many events as its fixed share of the walk.
func TestExpiredClaimsLeaveAsFastAsEventsArrive(t *testing.T) {
	const perRound, liveRounds = 3 * walkPerRound, 2
	w := newWorld(t, 1, perHour(100))
	a := w.nodes[0]
	for round := range 4 * liveRounds {
		a.billMany(strconv.Itoa(round)+"-", perRound)
		w.pass(48 * time.Hour / liveRounds)
		a.collectRound()
		if n, most := a.storedIn(crdt.SpaceClaim), 2*liveRounds*perRound; n > most {
			t.Fatalf("%d claims after round %d, want at most %d", n, round, most)
		}
	}
	w.pass(49 * time.Hour)
	a.collectRound()
	a.collectRound()
	if n := a.storedIn(crdt.SpaceClaim); n != 0 {
		t.Errorf("%d claims remain after the last event", n)
	}
}

func TestWalkPausesWithoutGarbage(t *testing.T) {
	w := newWorld(t, 1, perHour(100))
	a := w.nodes[0]
	a.billMany("live", 5*walkPerRound)
	a.collectRound()
	if steps, most := a.collectRound(), len(a.walks)+walkPerRound/walkBatch; steps > most {
		t.Errorf("%d steps in a round without writes, want at most %d", steps, most)
	}
	if !a.expiring.complete {
		t.Error("the claims delay the search for expiring values")
	}
}

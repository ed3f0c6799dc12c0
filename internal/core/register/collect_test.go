package register_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/register"
	. "github.com/openclaw/clawd/test/replicatest"
)

// storedIn counts the registers of a space on the disk.
func storedIn(h *Host, space byte) (n int) {
	h.World.T.Helper()
	h.Flush()
	if err := h.Node.Store.Registers(string(space), "", func(string, crdt.Register) bool { n++; return true }); err != nil {
		h.World.T.Fatal(err)
	}
	return n
}

func billMany(h *Host, name string, n int) {
	for i := range n {
		h.Bill(h.World.Event(name + strconv.Itoa(i)))
	}
	h.Flush()
}

func collectRound(h *Host) (steps int) {
	h.World.T.Helper()
	for more := true; more; steps++ {
		var err error
		if more, err = h.Registers.Collect(h.World.Now, h.Peers); err != nil {
			h.World.T.Fatal(err)
		}
	}
	return steps
}

// Each round receives several times as many events as its fixed share of the walk.
func TestExpiredClaimsLeaveAsFastAsEventsArrive(t *testing.T) {
	const perRound, liveRounds = 3 * register.WalkPerRound, 2
	w := NewWorld(t, 1, PerHour(100))
	a := w.Nodes[0]
	for round := range 4 * liveRounds {
		billMany(a, strconv.Itoa(round)+"-", perRound)
		w.Pass(48 * time.Hour / liveRounds)
		collectRound(a)
		if n, most := storedIn(a, crdt.SpaceClaim), 2*liveRounds*perRound; n > most {
			t.Fatalf("%d claims after round %d, want at most %d", n, round, most)
		}
	}
	w.Pass(49 * time.Hour)
	collectRound(a)
	collectRound(a)
	if n := storedIn(a, crdt.SpaceClaim); n != 0 {
		t.Errorf("%d claims remain after the last event", n)
	}
}

func TestWalkPausesWithoutGarbage(t *testing.T) {
	w := NewWorld(t, 1, PerHour(100))
	a := w.Nodes[0]
	billMany(a, "live", 5*register.WalkPerRound)
	collectRound(a)
	if steps, most := collectRound(a), a.Registers.Walks()+register.WalkPerRound/register.WalkBatch; steps > most {
		t.Errorf("%d steps in a round without writes, want at most %d", steps, most)
	}
}

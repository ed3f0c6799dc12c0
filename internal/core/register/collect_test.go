package register_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/register"
	"github.com/openclaw/clawd/internal/feature/replica"
	. "github.com/openclaw/clawd/test/replicatest"
)

// storedClaims counts the claims of events on the disk.
func storedClaims(h *Host) int {
	h.World.T.Helper()
	h.Flush()
	return claimsOnDisk(h)
}

// claimsOnDisk is storedClaims without a flush.
func claimsOnDisk(h *Host) (n int) {
	h.World.T.Helper()
	if err := h.Node.Store.Registers(string(crdt.SpaceClaim), "", func(string, crdt.Register) bool { n++; return true }); err != nil {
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
		if n, most := storedClaims(a), 2*liveRounds*perRound; n > most {
			t.Fatalf("%d claims after round %d, want at most %d", n, round, most)
		}
	}
	w.Pass(49 * time.Hour)
	collectRound(a)
	collectRound(a)
	if n := storedClaims(a); n != 0 {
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

func TestExpiredClaimsWaitOneMoreLifetimeForAnAbsentMember(t *testing.T) {
	w := NewWorld(t, 2, PerHour(100))
	a, b := w.Nodes[0], w.Nodes[1]
	w.Settle()
	billMany(a, "event", 10)
	w.Pass(95 * time.Hour)
	collectRound(a)
	if n := storedClaims(a); n != 10 {
		t.Fatalf("%d of 10 claims wait for the member that may have repeated them", n)
	}
	w.Pass(2 * time.Hour)
	collectRound(a)
	if n := storedClaims(a); n != 0 || a.Registers.Stats().Abandoned != 0 {
		t.Errorf("%d claims remain after two lifetimes, and %d left too early", n, a.Registers.Stats().Abandoned)
	}
	w.Settle()
	if got, want := b.Used(), a.Used(); got != want || got.InputTokens == 0 {
		t.Errorf("the member returns to a bill of %+v, want %+v", got, want)
	}
}

func TestClaimsDoNotWaitForAMemberOnANearlyFullDisk(t *testing.T) {
	w := NewWorld(t, 2, PerHour(100))
	a := w.Nodes[0]
	w.Settle()
	billMany(a, "expired", 10)
	w.Pass(49 * time.Hour)
	billMany(a, "live", 3)
	a.Node.Store.SetLow(true)

	w.Now.Unproven = 2 * 3600
	collectRound(a)
	if n := storedClaims(a); n != 13 {
		t.Fatalf("%d of 13 claims remain after a jump of the clock", n)
	}
	w.Now.Unproven = 0
	collectRound(a)
	if n, early := storedClaims(a), a.Registers.Stats().Abandoned; n != 3 || early != 10 {
		t.Errorf("%d claims remain and %d left early, want 3 and 10", n, early)
	}
}

// A tenth of the claims has expired, and new events crowd the memory, so that no flush would fit.
func TestExpiredClaimsLeaveAFullDiskWithoutAFlush(t *testing.T) {
	const expired, live = 500, 4500
	w := NewWorld(t, 1, PerHour(100))
	a := w.Nodes[0]
	a.Configure(func(o *replica.Options) { o.WaitingBytes = 4 << 20 })
	billMany(a, "expired", expired)
	w.Pass(24 * time.Hour)
	billMany(a, "live", live)
	store := a.Node.Store
	store.SetFull(true)
	for i := 0; !a.Registers.Crowded(); i++ {
		a.Bill(w.Event("waiting" + strconv.Itoa(i)))
	}
	collectRound(a)
	w.Pass(25 * time.Hour)

	collectRound(a)
	if n := claimsOnDisk(a); n != expired+live {
		t.Fatalf("%d claims remain on a disk without room for deletions, want all", n)
	}
	store.AllowDeletions(1 << 20)
	collectRound(a)
	collectRound(a)
	if n := claimsOnDisk(a); n != live {
		t.Errorf("%d claims remain, want %d", n, live)
	}
}

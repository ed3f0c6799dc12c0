package register_test

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/core/register"
	. "github.com/openclaw/clawd/test/replicatest"
)

// compactMark is the bit in the time of a hold's ID that marks the compact formats.
const compactMark = 1 << 47

// billByTime bills events that are named after holds of the compact formats, so their claims sort by time.
func billByTime(h *Host, tenant string, n int) {
	h.World.T.Helper()
	for i := range n {
		id := hold.NewID(h.World.Now.Wall|compactMark, 1, uint32(i))
		if !id.IsCompact() {
			h.World.T.Fatalf("%v lacks the mark of the compact formats", id)
		}
		event := h.World.Event(id.String())
		if _, _, err := h.Billing.RecordUsage(h.World.Now, tenant, &event); err != nil {
			h.World.T.Fatal(err)
		}
	}
	h.Flush()
}

// With the usual walk alone, the disk had the claims of more than twice as many rounds.
func TestClaimsThatSortByTimeLeaveSoonAfterTheirExpiry(t *testing.T) {
	const perRound, liveRounds = 4 * register.WalkPerRound, 6
	w := NewWorld(t, 1, PerHour(100))
	a := w.Nodes[0]
	for round := range 3 * liveRounds {
		billByTime(a, "default", perRound)
		w.Pass(48 * time.Hour / liveRounds)
		collectRound(a)
		if n, most := storedClaims(a), liveRounds*perRound; n > most {
			t.Fatalf("%d claims after round %d, want at most %d", n, round, most)
		}
	}
}

func TestOneRoundFindsTheExpiredClaimsOfEachTenant(t *testing.T) {
	const expired, live = 2 * register.WalkBatch, 3 * register.WalkPerRound
	tenants := []string{"a", "ab", "default", "z"}
	w := NewWorld(t, 1, PerHour(100))
	a := w.Nodes[0]
	for _, tenant := range tenants {
		billByTime(a, tenant, expired)
	}
	w.Pass(24 * time.Hour)
	for _, tenant := range tenants {
		billByTime(a, tenant, live)
	}
	billMany(a, "named by the caller", live) // these precede the other claims of the tenant default
	collectRound(a)

	w.Pass(25 * time.Hour)
	collectRound(a)
	if n, want := storedClaims(a), (len(tenants)+1)*live; n != want {
		t.Errorf("%d claims remain, want the %d that have not expired", n, want)
	}
}

// The oldest hold is settled a day late, so its claim sorts first but expires last. The walk must
// pass that claim, and delete the expired ones after it.
func TestALongLivedClaimDoesNotKeepYoungerOnes(t *testing.T) {
	const each = 4 * register.WalkPerRound
	w := NewWorld(t, 1, PerHour(100))
	a := w.Nodes[0]
	opened := w.Now.Wall
	w.Pass(time.Minute)
	billByTime(a, "default", each)
	w.Pass(24 * time.Hour)
	a.Bill(w.Event(hold.NewID(opened|compactMark, 1, 0).String())) // the oldest hold is settled a day later
	billMany(a, "live", each)
	collectRound(a)

	w.Pass(25 * time.Hour)
	collectRound(a)
	a.Flush()
	byTime := 0
	prefix := crdt.RegisterKey{Space: crdt.SpaceClaim, Tenant: "default", Name: "~"}.Encode()
	if err := a.Node.Store.Registers(prefix, "", func(string, crdt.Register) bool { byTime++; return true }); err != nil {
		t.Fatal(err)
	}
	if byTime != 1 {
		t.Errorf("%d claims of holds remain, want only the one that was settled late", byTime)
	}
}

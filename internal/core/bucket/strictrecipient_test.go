package bucket_test

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

// dailyOnDisk is a budget of 90 tokens of which a restart loses nothing, although these tests make no last flush.
func dailyOnDisk() ratelimit.Policy {
	p := daily(90)
	p.Durability = ratelimit.Sync
	return p
}

func (w *strictWorld) hold(h *Host, tokens int64) hold.ID {
	w.T.Helper()
	q := hold.Request{TTL: time.Hour, Request: ratelimit.Request{Tenant: "default", Agent: "a", Tokens: tokens * Token}}
	for {
		out, err := h.Holds.Open(w.Now, &q)
		if err != nil || !out.Again && !out.Decision.Allowed {
			w.T.Fatalf("the hold is refused: %v", err)
		}
		h.Flush()
		if !out.Again {
			return out.Hold.ID
		}
		w.dispatch(h)
	}
}

func (w *strictWorld) settle(h *Host, id hold.ID, tokens int64) {
	w.T.Helper()
	if _, _, err := h.Holds.Settle(w.Now, &hold.Settlement{Tenant: "default", ID: id, Used: tokens * Token, Final: true}); err != nil {
		w.T.Fatal(err)
	}
	h.Flush()
}

// usableRights is what the running nodes admit together without contact. The rows would hide rights that have returned twice.
func (w *strictWorld) usableRights() (tokens int64) {
	w.T.Helper()
	for _, h := range w.Nodes {
		w.cut[h.ID] = true
	}
	for _, h := range w.Nodes {
		if h.Replica != nil {
			tokens += int64(w.admitAll(h, "a"))
		}
	}
	return tokens
}

func TestTheRestOfAHoldReturnsOnceAfterItsNodeHasStopped(t *testing.T) {
	for name, between := range map[string]func(w *strictWorld){
		"the opener stays away":    func(*strictWorld) {},
		"the opener returns":       func(w *strictWorld) { w.restart(w.Nodes[0]) },
		"the recipient restarts":   func(w *strictWorld) { w.restart(w.Nodes[1]) },
		"the recipient stops, too": func(w *strictWorld) { w.leaveForGood(w.Nodes[1]) },
		"the hold returns to its opener": func(w *strictWorld) {
			w.restart(w.Nodes[0])
			w.stopInOrder(w.Nodes[1])
			w.restart(w.Nodes[0])
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newStrictWorld(t, 3, dailyOnDisk())
			w.tickRights()
			id := w.hold(w.Nodes[0], 20)
			w.stopInOrder(w.Nodes[0])
			between(w)
			w.settle(w.Nodes[2], id, 1)
			w.tickRights()
			if got := w.usableRights(); got != 89 {
				t.Errorf("%d tokens are usable, expected 89", got)
			}
		})
	}
}

func TestAHoldThatIsSettledWhileItsNodeStopsReturnsItsRest(t *testing.T) {
	w := newStrictWorld(t, 3, dailyOnDisk())
	w.tickRights()
	id := w.hold(w.Nodes[0], 20)
	w.tickRights()
	w.settle(w.Nodes[1], id, 1) // the opener makes its handover without knowing this
	w.stopInOrder(w.Nodes[0])
	if got := w.usableRights(); got != 89 {
		t.Errorf("%d tokens are usable, expected 89", got)
	}
}

func TestPartsAreEqualAfterARollingRestart(t *testing.T) {
	w := newStrictWorld(t, 3, dailyOnDisk())
	w.tickRights()
	for _, h := range w.Nodes {
		w.tokens(h, "used", 10)
	}
	for _, h := range w.Nodes {
		w.stopInOrder(h)
		w.restart(h)
	}
	for _, h := range w.Nodes {
		w.cut[h.ID] = true
	}
	for i, h := range w.Nodes {
		if fresh, used := w.admitAll(h, "new"), w.admitAll(h, "used"); fresh != 30 || used != 20 {
			t.Errorf("node %d has %d of a new budget and %d of a used one, expected 30 and 20", i, fresh, used)
		}
	}
}

// A node gets back no more than it has used, so the opener spends first.
func TestAnOpenerThatReturnsGetsNoRestOfAHoldThatItHasHandedOver(t *testing.T) {
	w := newStrictWorld(t, 3, dailyOnDisk())
	w.tickRights()
	id := w.hold(w.Nodes[0], 20)
	w.stopInOrder(w.Nodes[0])
	w.restart(w.Nodes[0])
	w.tickRights()
	w.tokens(w.Nodes[0], "a", 15)
	w.settle(w.Nodes[2], id, 1)
	w.tickRights()
	if got := w.usableRights(); got != 74 {
		t.Errorf("%d tokens are usable, expected 74", got)
	}
}

func TestARestoredNodeIsNoRecipient(t *testing.T) {
	w := newStrictWorld(t, 3, daily(90))
	w.tickRights()
	w.Nodes[1].Configure(func(o *replica.Options) { o.Copied = true })
	w.tickRights()
	for _, h := range []*Host{w.Nodes[0], w.Nodes[2]} {
		w.stopInOrder(h)
		w.restart(h)
	}
	if usable := w.usableRights(); usable != 60 {
		t.Errorf("the nodes with rights admit %d tokens after their restarts, expected their 60", usable)
	}
}

// The holds end at each step of the division, on their own nodes or on the other one.
func TestANewDivisionReturnsTheRestOfAHoldOnce(t *testing.T) {
	const lastStep = 16
	for step := range lastStep + 1 {
		for variant := range 4 {
			settler, larger := variant%2, variant/2 // equal holds would hide a surplus of one node behind the loss of the other
			w := newStrictWorld(t, 3, dailyOnDisk())
			w.tickRights()
			holds := []hold.ID{w.hold(w.Nodes[larger], 26), w.hold(w.Nodes[1-larger], 4)}
			w.forgetLast()
			w.Nodes[0].Rights.Redivide(w.Now)
			for i := range step {
				h, other := w.Nodes[i%2], w.Nodes[1-i%2]
				w.Pass(time.Millisecond)
				h.Pull(other)
				if _, err := h.Rights.Tick(w.Now); err != nil {
					t.Fatal(err)
				}
				h.Flush()
			}
			for i, id := range holds {
				w.settle(w.Nodes[(larger+i+settler)%2], id, 2)
			}
			w.divide()
			w.bookPostponedRests()
			if rights := w.usableRights(); rights != 86 {
				t.Errorf("variant %d: holds that end after %d steps leave rights to %d tokens, and 86 are left", variant, step, rights)
			}
		}
	}
}

func (w *strictWorld) bookPostponedRests() {
	for _, h := range w.Nodes {
		h.Tick(w.Now)
	}
	w.divide()
}

// One node runs out of patience, and books a rest that only the other one then counts. Either node
// can be the first to count.
func TestANewDivisionWithASlowNodeReturnsNoRestTwice(t *testing.T) {
	for variant := range 24 {
		w, step := newStrictWorld(t, 2, dailyOnDisk()), variant/2
		opener := w.Nodes[variant%2]
		w.tickRights()
		id := w.hold(opener, 26)
		w.Settle()
		w.Nodes[0].Rights.Redivide(w.Now)
		for i := range step {
			h := w.Nodes[i%2]
			h.Pull(w.Nodes[1-i%2])
			if _, err := h.Rights.Tick(w.Now); err != nil {
				t.Fatal(err)
			}
			h.Flush()
		}
		w.Pass(11 * time.Second)
		w.settle(opener, id, 2)
		w.divide()
		w.bookPostponedRests()
		if rights := w.usableRights(); rights > 88 || rights < 64 {
			t.Errorf("a hold that ends after %d steps leaves rights to %d tokens, and 88 are left", step, rights)
		}
	}
}

func TestTheRestOfAWeightedHoldReturnsOnceAfterItsNodeHasStopped(t *testing.T) {
	l := budgetOf("weighted", 90, &ratelimit.Window{Unit: ratelimit.Daily})
	l.Mode = ratelimit.ModeStrict
	l.Weights = ratelimit.Weights{Cached: new(ratelimit.Whole(0)), Output: new(ratelimit.Whole(2))}
	p := policyOf("", l)
	p.Durability = ratelimit.Sync
	usage := func(input, cached, output int64) ratelimit.Request {
		q := classed(input, cached, output)
		q.Agent = "a"
		return q
	}
	// The hold takes 10 + 2 × 5 = 20 of the 90 tokens. The call uses 2 + 2 × 1 = 4.
	for name, c := range map[string]struct {
		hasReport bool
		usable    int64
	}{
		"without a report": {false, 86},
		// The opener has regained the 8 cached tokens. It keeps the hold, so nobody regains them again.
		"after a report of cached input": {true, 78},
	} {
		t.Run(name, func(t *testing.T) {
			w := newStrictWorld(t, 3, p)
			w.tickRights()
			opener := w.Nodes[0]
			id, _ := w.openHold(opener, hold.Request{Request: usage(10, 0, 5)})
			used := usage(10, 8, 1)
			if c.hasReport {
				report := hold.Settlement{Tenant: "default", ID: id, Used: used.Tokens, Classes: used.Classes}
				if _, _, err := opener.Holds.Settle(w.Now, &report); err != nil {
					t.Fatal(err)
				}
				w.Settle()
			}
			w.stopInOrder(opener)
			settleClasses(w.Nodes[2], id, used)
			w.tickRights()
			if got := w.usableRights(); got != c.usable {
				t.Errorf("%d tokens are usable, expected %d", got, c.usable)
			}
		})
	}
}

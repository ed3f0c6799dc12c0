package bucket_test

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

func strictPerDay(capacity int64) ratelimit.Policy {
	p := strictPerMinute(capacity)
	p.IntervalSeconds, p.Durability = ratelimit.Whole(86400), ratelimit.Sync
	return p
}

func strictPlaces(n int64) ratelimit.Policy {
	return ratelimit.Policy{Name: "p", Match: "*", Limits: []ratelimit.LimitSpec{
		{Name: "open", Unit: ratelimit.Concurrency, Capacity: ratelimit.WholeQuantity(n), Terms: ratelimit.Terms{Mode: ratelimit.ModeStrict}},
	}}
}

// scaleIn stops nodes together, after they have left the roster.
func (w *strictWorld) scaleIn(hosts ...*Host) {
	w.T.Helper()
	w.tickRights()
	for _, h := range hosts {
		if !h.Rights.Leave(w.Now, true) {
			w.T.Fatalf("node %d cannot leave the roster", h.ID)
		}
	}
	w.tickRights()
	w.tickRights()
	for _, h := range hosts {
		if h.Rights.Leaving() {
			w.T.Fatalf("node %d still waits for a roster", h.ID)
		}
		w.stop(h, len(hosts) > 1)
	}
}

func (w *strictWorld) restart(h *Host) {
	h.Crash()
	h.Buckets.Requests.Enable()
	w.tickRights()
	w.tickRights()
}

// wantAdmitted drains an agent on all running nodes. Rounding may cost a token.
func (w *strictWorld) wantAdmitted(agent string, want int) {
	w.T.Helper()
	got := 0
	for _, h := range w.Nodes {
		if h.Replica != nil {
			got += w.admitAll(h, agent)
		}
	}
	if got > want || got < want-1 {
		w.T.Errorf("the nodes admit %d tokens of agent %s, expected %d", got, agent, want)
	}
}

func (w *strictWorld) openAll(h *Host) (opened int) {
	for ; opened < 20; opened++ {
		if _, ok := w.openHold(h, hold.Request{Request: ratelimit.Request{Agent: "a", Tokens: Token}}); !ok {
			break
		}
	}
	return opened
}

func TestStrictTokensMoveWithTheirCapacity(t *testing.T) {
	w := newStrictWorld(t, 5, strictPerDay(600))
	w.tokens(w.Nodes[4], "used", 70)
	w.tokens(w.Nodes[3], "empty", 600)
	w.tokens(w.Nodes[3], "stored", 50)
	w.Settle()
	w.restart(w.Nodes[3]) // its buckets are only on disk
	w.scaleIn(w.Nodes[3], w.Nodes[4])
	w.wantAdmitted("new", 600)
	w.restart(w.Nodes[4])
	w.restart(w.Nodes[0])
	w.wantAdmitted("used", 530)
	w.wantAdmitted("stored", 550)
	w.wantAdmitted("empty", 0)
	w.cut[w.Nodes[4].ID] = true
	if got := w.admitAll(w.Nodes[4], "later"); got != 150 {
		t.Errorf("the node that returned admits %d of 600 tokens alone, expected a quarter", got)
	}
}

func TestStrictPartOfAForgottenNodeComesEmpty(t *testing.T) {
	w := newStrictWorld(t, 3, strictPerDay(600))
	w.tickRights()
	w.forgetLast()
	w.scaleIn(w.Nodes[1]) // its buckets are not known to be full
	w.restart(w.Nodes[1])
	got := 0
	for _, h := range w.Nodes {
		got += w.admitAll(h, "a")
	}
	if got == 0 || got > 400 {
		t.Errorf("the nodes admit %d tokens, expected at most the 400 that the lost node cannot have spent", got)
	}
}

func TestStrictLaterPeriodsDoNotWaitForAStoppedNode(t *testing.T) {
	w := newStrictWorld(t, 3, daily(90))
	w.scaleIn(w.Nodes[1], w.Nodes[2])
	for range 3 {
		w.wantAdmitted("a", 90)
		w.Pass(24 * time.Hour)
		w.tickRights()
	}
}

func TestStrictLimitsSurviveManyChanges(t *testing.T) {
	monthly := daily(90)
	monthly.Name, monthly.Match, monthly.Window = "monthly", "monthly", &ratelimit.Window{Unit: ratelimit.Monthly}
	w := newStrictWorld(t, 2, strictPerDay(90), monthly)
	for range 40 { // 80 rosters are more than a statement lists
		w.scaleIn(w.Nodes[0])
		w.restart(w.Nodes[0])
		w.Nodes[0], w.Nodes[1] = w.Nodes[1], w.Nodes[0]
		w.Pass(time.Minute)
	}
	w.wantAdmitted("a", 90)
	w.wantAdmitted("monthly", 90)
}

func TestStrictHoldsOfAStoppedNodeKeepTheirPlaces(t *testing.T) {
	w := newStrictWorld(t, 3, strictPlaces(6))
	w.tickRights()
	id, _ := w.openHold(w.Nodes[2], hold.Request{Request: ratelimit.Request{Agent: "a", Tokens: Token}})
	w.openHold(w.Nodes[2], hold.Request{Request: ratelimit.Request{Agent: "a", Tokens: Token}})
	w.scaleIn(w.Nodes[2])
	if got := w.openAll(w.Nodes[0]); got != 4 {
		t.Errorf("%d holds are opened beside the two of the stopped node, expected 4", got)
	}
	if _, _, err := w.Nodes[0].Holds.Cancel(w.Now, "default", id); err != nil {
		t.Fatal(err)
	}
	if got := w.openAll(w.Nodes[0]); got != 1 {
		t.Errorf("%d holds are opened after one has ended, expected 1", got)
	}
	w.Pass(2 * time.Minute)
	if got := w.openAll(w.Nodes[0]); got != 6 {
		t.Errorf("%d holds are opened after all have expired, expected 6", got)
	}
}

func TestStrictConcurrencyStaysUsableWhileANodeHasMoreThanItsPart(t *testing.T) {
	w := newStrictWorld(t, 2, strictPlaces(9))
	w.tickRights()
	for range 5 {
		w.openHold(w.Nodes[0], hold.Request{Request: ratelimit.Request{Agent: "a", Tokens: Token}})
	}
	w.addMember()
	if got := w.openAll(w.Nodes[2]); got != 4 {
		t.Errorf("%d holds are opened beside five of nine, expected 4", got)
	}
}

func TestStrictRefundsReturnOnceOnAnyNode(t *testing.T) {
	for _, p := range []ratelimit.Policy{daily(90), strictPerDay(90)} {
		w := newStrictWorld(t, 3, p)
		w.spend(w.Nodes[0], 60)
		w.Settle()
		for _, h := range w.Nodes[1:] { // neither knows of the other's refund
			if _, _, err := h.Buckets.Refund(w.Now, &ratelimit.Request{Tenant: "default", Agent: "a", Tokens: 60 * Token}, nil); err != nil {
				t.Fatal(err)
			}
			w.dispatch(h)
		}
		for _, h := range w.Nodes[1:] { // The refund of a budget follows the question about the spending.
			w.dispatch(h)
		}
		w.Settle()
		w.wantRights(90, 90)
	}
}

func TestStrictVoidReachesTheRecipientOfTheNodeThatAdmitted(t *testing.T) {
	w := newStrictWorld(t, 3, daily(90))
	w.spend(w.Nodes[2], 90)
	w.scaleIn(w.Nodes[2])
	for _, h := range w.Nodes[:2] {
		var effects []ratelimit.Effect
		if _, _, err := h.Buckets.Refund(w.Now, &ratelimit.Request{Tenant: "default", Agent: "a", Tokens: 10 * Token}, &effects); err != nil {
			t.Fatal(err)
		}
		if err := h.Buckets.Apply(w.Now, effects); err != nil { // as a correction does
			t.Fatal(err)
		}
		w.dispatch(h)
	}
	w.Pass(time.Second)
	w.tickRights()
	w.wantAdmitted("a", 40)
}

func TestStrictQuestionsAreRepeatable(t *testing.T) {
	w := newStrictWorld(t, 2, strictPerDay(60))
	w.spend(w.Nodes[0], 1)
	var out bucket.Outcome
	if err := w.Nodes[0].Buckets.Consume(w.Now, &ratelimit.Request{Tenant: "default", Agent: "a", Tokens: 40 * Token}, &out); err != nil {
		t.Fatal(err)
	}
	ask := rights.Ask{Bucket: []byte(w.Nodes[0].Buckets.Requests.Transfers()[0].Bucket), Need: 10 * Token, ID: 7}
	for range 2 {
		a, wait, err := w.Nodes[1].Buckets.GiveRights(w.Now, 1, &ask)
		if err != nil || a.Given != 10*Token || a.Left != 20*Token || wait.None() {
			t.Errorf("the answer is %+v after %+v, %v", a, wait, err)
		}
	}
}

func TestStrictBudgetsCanBeDividedAgain(t *testing.T) {
	w := newStrictWorld(t, 3, daily(90))
	w.tickRights()
	w.spend(w.Nodes[0], 1)
	w.spend(w.Nodes[2], 41) // it has rights of the others, too
	w.forgetLast()
	h := w.Nodes[1]
	if lost := h.Rights.Stats(w.Now).Lost; lost < 0.33 || lost > 0.34 {
		t.Errorf("the lost part is %v, expected a third", lost)
	}
	division := h.Rights.Redivide(w.Now)
	w.divide()
	if !h.Rights.Divided(division) || h.Rights.Stats(w.Now).Lost != 0 {
		t.Fatalf("division %d has not ended: %+v", division, h.Rights.Stats(w.Now))
	}
	w.spend(h, 8)
	w.Settle()
	w.wantRights(40, 40)
	w.wantAdmitted("new", 90)
}

func TestStrictFilesCopiedBackHaveNoRights(t *testing.T) {
	for _, p := range []ratelimit.Policy{daily(90), strictPerDay(90)} {
		w := newStrictWorld(t, 3, p)
		w.tickRights()
		h := w.Nodes[0]
		old := h.Disk.Clone()
		w.spend(h, 30)
		w.tickRights()
		h.Disk = old
		w.Pass(time.Second)
		h.Configure(func(o *replica.Options) { o.Unconfirmed = true })
		h.Rights.Confirm(w.Now)
		if _, err := h.Rights.Tick(w.Now); err != nil || w.tokens(h, "a", 1) {
			t.Errorf("a node that has reached no peer uses its rights (%v)", err)
		}
		w.tickRights()
		if !h.Rights.Suspended() {
			t.Error("the node does not learn that its disk went back in time")
		}
	}
}

func TestStrictRightsReturnWhenAPeerConfirmsThem(t *testing.T) {
	w := newStrictWorld(t, 2, strictPerDay(90))
	h := w.Nodes[0]
	w.spend(h, 10)
	w.tickRights()
	h.Configure(func(o *replica.Options) { o.Unconfirmed = true })
	w.restart(h)
	w.wantAdmitted("a", 80)

	w.scaleIn(w.Nodes[1])
	h.Crash()
	h.Rights.Confirm(w.Now)
	if w.admitAll(h, "b") != 90 {
		t.Error("the last node cannot use its rights after a restart")
	}
}

package replica_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/replicatest"
)

const retryKey = "clawd-retry:1"

func tunedWorld(t *testing.T, nodes int, tune func(*replica.Options)) *replicatest.World {
	w := replicatest.NewWorld(t, nodes, replicatest.PerHour(1000))
	for _, h := range w.Nodes {
		h.Configure(tune)
	}
	w.Agree()
	return w
}

func stateOfHold(h *replicatest.Host, id hold.ID) hold.State {
	v, err := h.Holds.Get(h.World.Now, "default", id)
	if err != nil {
		h.World.T.Fatal(err)
	}
	return v.State
}

func TestAMeteredCallSendsFewRecords(t *testing.T) {
	w := tunedWorld(t, 2, func(*replica.Options) {})
	a := w.Nodes[0]
	a.Limit(ratelimit.Policy{Name: "bots", Match: "bot-*", Limits: []ratelimit.LimitSpec{replicatest.PerDay("spend", ratelimit.Money, 100)}})
	a.Price(priceOfModel("m", 3))
	w.Agree()
	id, _, _ := reserveOnce(a, "bot-1", retryKey)
	usage := rating.Event{Model: "m", Usage: rating.Usage{InputTokens: 9, CachedInputTokens: 4, OutputTokens: 7, ReasoningTokens: 2, Requests: 1}}
	if _, _, err := a.Holds.Settle(w.Now, &hold.Settlement{Tenant: "default", ID: id, Final: true, Used: ratelimit.Token, Usage: &usage}); err != nil {
		t.Fatal(err)
	}
	got := make(map[string]int)
	for _, e := range a.Flush().Pages[0].Entries {
		if e.Kind == crdt.KindRegister {
			got[fmt.Sprintf("register %c", e.Key[0])]++
		} else {
			got[e.Kind.String()]++
		}
	}
	if want := "map[bucket:2 register e:1 register h:1 usage:2]"; fmt.Sprint(got) != want {
		t.Errorf("the flush has %v, want %s", got, want)
	}
}

func TestACarriedKeyAnswersForTenMinutesOnEachNodeAndAfterACrash(t *testing.T) {
	w := tunedWorld(t, 2, func(o *replica.Options) { o.HoldTimes.Late = time.Second })
	a, b := w.Nodes[0], w.Nodes[1]
	first, _, _ := reserveOnce(a, "bot", retryKey)
	expectFirst := func(when string) {
		t.Helper()
		for _, h := range w.Nodes {
			if id, _, isRepeated := reserveOnce(h, "bot", retryKey); id != first || !isRepeated {
				t.Fatalf("%s, node %d answers %s, want %s", when, h.ID, id, first)
			}
		}
	}
	if id, _, _ := reserveOnce(a, "bot", retryKey); id != first {
		t.Fatalf("before the flush, the answer is %s, want %s", id, first)
	}
	w.Settle()
	expectFirst("after the flush")
	other := replica.Once{Tenant: "default", Key: retryKey, Digest: claim.Digest{1}}
	if _, _, err := b.Calls.Recall(w.Now, &other); !errors.Is(err, replica.ErrKeyReused) {
		t.Errorf("another request with the key gets %v", err)
	}
	other = replica.Once{Tenant: "other", Key: retryKey}
	if _, found, err := b.Calls.Recall(w.Now, &other); found || err != nil {
		t.Errorf("another tenant gets the answer: %v", err)
	}

	collect := func() {
		for range 3 {
			w.Agree()
			for _, h := range w.Nodes {
				if _, err := h.Collect(w.Now, 1000); err != nil {
					t.Fatal(err)
				}
			}
		}
		w.Settle()
	}
	w.Pass(9 * time.Minute)
	collect()
	if _, err := a.Holds.Get(w.Now, "default", first); err == nil {
		t.Fatal("the hold is still known, so the test shows nothing about its segment")
	}
	a.Crash()
	expectFirst("after the hold is forgotten")

	w.Pass(time.Minute)
	second, _, isRepeated := reserveOnce(b, "bot", retryKey)
	collect()
	if isRepeated || stateOfHold(a, second) != hold.Open {
		t.Errorf("after ten minutes, the key has not opened a new hold that stays")
	}
}

func TestTheLaterHoldOfAKeyIsCancelledAfterAPartition(t *testing.T) {
	w := tunedWorld(t, 3, func(*replica.Options) {})
	var ids []hold.ID
	for _, h := range []*replicatest.Host{w.Nodes[1], w.Nodes[2], w.Nodes[0]} {
		w.Pass(time.Second)
		id, _, _ := reserveOnce(h, "bot", retryKey)
		ids = append(ids, id)
	}
	w.Agree()
	for _, h := range w.Nodes {
		answer, _, _ := reserveOnce(h, "bot", retryKey)
		states := fmt.Sprint(stateOfHold(h, ids[0]), stateOfHold(h, ids[1]), stateOfHold(h, ids[2]))
		if answer != ids[0] || states != "open cancelled cancelled" {
			t.Errorf("node %d answers %s, want %s, and the holds are %s", h.ID, answer, ids[0], states)
		}
	}
}

func TestTheDuplicateOfAForgottenMemberIsCancelled(t *testing.T) {
	w := tunedWorld(t, 2, func(*replica.Options) {})
	a, b := w.Nodes[0], w.Nodes[1]
	original, _, _ := reserveOnce(a, "bot", retryKey)
	w.Pass(time.Second)
	duplicate, _, _ := reserveOnce(b, "bot", retryKey)
	b.FlushTo(a)
	if state := stateOfHold(a, duplicate); state != hold.Open {
		t.Fatalf("the duplicate is %v while its opener can cancel it, too", state)
	}
	if _, err := a.Peers.Forget(w.Now, b.ID); err != nil {
		t.Fatal(err)
	}
	a.Tick(w.Now)
	if states := fmt.Sprint(stateOfHold(a, original), stateOfHold(a, duplicate)); states != "open cancelled" {
		t.Errorf("the holds are %s", states)
	}
}

func TestAWithdrawnKeyOpensANewHoldOnEachNode(t *testing.T) {
	for _, wasSent := range []bool{false, true} {
		w := tunedWorld(t, 2, func(*replica.Options) {})
		a, b := w.Nodes[0], w.Nodes[1]
		first, once, _ := reserveOnce(a, "bot", retryKey)
		if wasSent {
			w.Settle()
		}
		if err := a.Calls.Withdraw(w.Now, once); err != nil {
			t.Fatal(err)
		}
		w.Agree()
		a.Crash()
		second, _, isRepeated := reserveOnce(b, "bot", retryKey)
		w.Agree()
		answer, _, _ := reserveOnce(a, "bot", retryKey)
		if states := fmt.Sprint(stateOfHold(a, first), stateOfHold(a, second)); isRepeated || answer != second || states != "cancelled open" {
			t.Errorf("sent %v: repeated %v, the holds are %s", wasSent, isRepeated, states)
		}
	}
}

func TestKeysBeyondTheBoundOfTheMemoryGetClaims(t *testing.T) {
	const most = 5
	w := tunedWorld(t, 1, func(o *replica.Options) { o.MaxEndedHolds = most })
	a := w.Nodes[0]
	var ids []hold.ID
	for i := range 4 * most {
		id, _, _ := reserveOnce(a, "bot", fmt.Sprint("clawd-retry:", i))
		ids = append(ids, id)
	}
	claims := 0
	for key := range a.Flush().Registers.Own() {
		if key[0] == crdt.SpaceOnce {
			claims++
		}
	}
	if claims != 3*most {
		t.Errorf("%d keys have claims, want %d", claims, 3*most)
	}
	for i, want := range ids {
		if id, _, _ := reserveOnce(a, "bot", fmt.Sprint("clawd-retry:", i)); id != want {
			t.Errorf("key %d gets %s, want %s", i, id, want)
		}
	}
}

// A node with schema 5 gives each key a claim, and so does a node whose index of keys is full.
func TestTheClaimOfAKeyWinsAgainstAnEarlierHoldThatCarriesIt(t *testing.T) {
	w := tunedWorld(t, 2, func(*replica.Options) {})
	a, b := w.Nodes[0], w.Nodes[1]
	b.Configure(func(o *replica.Options) { o.MaxEndedHolds = 1 })
	reserveOnce(b, "bot", "clawd-retry:fills the index")
	carrier, _, _ := reserveOnce(a, "bot", retryKey)
	w.Pass(time.Second)
	claimed, _, _ := reserveOnce(b, "bot", retryKey)
	w.Agree()
	for _, h := range w.Nodes {
		answer, _, _ := reserveOnce(h, "bot", retryKey)
		if states := fmt.Sprint(stateOfHold(h, carrier), stateOfHold(h, claimed)); answer != claimed || states != "cancelled open" {
			t.Errorf("node %d answers %s, want %s, and the holds are %s", h.ID, answer, claimed, states)
		}
	}
}

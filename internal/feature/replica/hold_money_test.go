package replica_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	. "github.com/openclaw/clawd/test/replicatest"
)

func TestAHoldOfMoney(t *testing.T) {
	for _, c := range []struct {
		name     string
		settle   hold.Settlement // of 100 tokens and 5 dollars
		left     int64
		charged  rating.Nano
		returned rating.Nano
		overrun  rating.Nano
	}{
		{"less", hold.Settlement{Used: 50 * Token, MoneyGiven: true, Money: 2 * Dollar, Final: true}, 98 * Dollar, 2 * Dollar, 3 * Dollar, 0},
		{"more", hold.Settlement{Used: 50 * Token, MoneyGiven: true, Money: 8 * Dollar, Final: true}, 92 * Dollar, 8 * Dollar, 0, 3 * Dollar},
		{"nothing", hold.Settlement{MoneyGiven: true, Final: true}, 100 * Dollar, 0, 5 * Dollar, 0},
		{"unsaid", hold.Settlement{Used: 50 * Token, Final: true}, 95 * Dollar, 5 * Dollar, 0, 0},
		{"so far", hold.Settlement{Used: 50 * Token, MoneyGiven: true, Money: Dollar}, 95 * Dollar, 5 * Dollar, 0, 0},
		{"by its usage", hold.Settlement{Used: 50 * Token, Final: true, Usage: &rating.Event{Model: "gpt-4", Usage: rating.Usage{OutputTokens: 100_000, Requests: 1}}}, 99 * Dollar, Dollar, 4 * Dollar, 0},
		{"by word against usage", hold.Settlement{Used: 50 * Token, MoneyGiven: true, Money: 3 * Dollar, Final: true, Usage: &rating.Event{Model: "gpt-4", Usage: rating.Usage{OutputTokens: 100_000, Requests: 1}}}, 97 * Dollar, 3 * Dollar, 2 * Dollar, 0},
		{"usage without a price", hold.Settlement{Used: 50 * Token, Final: true, Usage: &rating.Event{Model: "other", Usage: rating.Usage{OutputTokens: 100_000, Requests: 1}}}, 95 * Dollar, 5 * Dollar, 0, 0},
	} {
		w := NewWorld(t, 2, PerHour(100))
		a, b := w.Nodes[0], w.Nodes[1]
		Family(a)
		a.Price(rating.Price{Model: "gpt-*", Currency: "USD", OutputPerMillion: 10 * USD})
		w.Pass(time.Second)
		v := a.HoldMoney(100, 5*Dollar).Hold
		if got := a.Purse(); got != 95*Dollar || v.Money.Held != 5*Dollar || !v.Money.Limited {
			t.Fatalf("%s: %d left, %+v", c.name, got, v.Money)
		}
		w.Settle()
		s := c.settle
		s.Tenant, s.ID = "default", v.ID
		out, _, err := b.Holds.Settle(w.Now, &s)
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		if m := out.Hold.Money; m.Charged != c.charged || m.Returned != c.returned || m.Overrun != c.overrun {
			t.Errorf("%s: %+v", c.name, m)
		}
		if out, _, err := b.Holds.Settle(w.Now, &s); s.Final && (err != nil || !out.Again) {
			t.Errorf("%s: the second time %+v, %v", c.name, out, err)
		}
		w.Agree()
		for _, h := range w.Nodes {
			if got := h.Purse(); got != c.left {
				t.Errorf("%s: %s has %d left", c.name, h.ID, got)
			}
		}
	}
}

// A hold without money still takes what its usage cost, where money is limited.
func TestAHoldLearnsItsPrice(t *testing.T) {
	w := NewWorld(t, 1, PerHour(100))
	a := w.Nodes[0]
	Family(a)
	a.Price(rating.Price{Model: "gpt-*", Currency: "USD", OutputPerMillion: 10 * USD})
	w.Pass(time.Second)
	v := a.HoldMoney(100, 0).Hold
	s := hold.Settlement{Tenant: "default", ID: v.ID, Used: 50 * Token, Final: true, Usage: &rating.Event{Model: "gpt-4", Usage: rating.Usage{OutputTokens: 200_000, Requests: 1}}}
	out, _, err := a.Holds.Settle(w.Now, &s)
	if err != nil || out.Hold.Money.Overrun != 2*Dollar || a.Purse() != 98*Dollar {
		t.Errorf("%+v, %v, %d left", out.Hold, err, a.Purse())
	}
}

// Money is denied as everything else: whole or not at all.
func TestFiftyHoldsOfMoney(t *testing.T) {
	w := NewWorld(t, 1, PerHour(100))
	a := w.Nodes[0]
	a.Limit(ratelimit.Policy{Name: "bot-1", Limits: []ratelimit.LimitSpec{PerDay("spend", ratelimit.Money, 5)}})
	granted := 0
	for range 1000 {
		out := a.HoldMoney(0, Dollar/10)
		if out.Decision.Allowed {
			granted++
		} else if out.Decision.Binding == nil || out.Decision.Binding.Label != "bot-1/spend" {
			t.Fatalf("%+v", out.Decision)
		}
	}
	if granted != 50 {
		t.Errorf("%d holds of 0.10 are granted of 5.00", granted)
	}
}

// Settlements, cancellations and expiries occur at any node, and messages are lost. In the end, the rows contain the
// target charges, in money and in tokens.
func TestHoldsOfMoneyUnderFaults(t *testing.T) {
	seeds := uint64(100)
	if testing.Short() {
		seeds = 25
	}
	for seed := range seeds {
		moneySchedule(t, seed)
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

func moneySchedule(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 11))
	w := NewWorld(t, 2+rng.IntN(2), PerHour(100))
	w.Nodes[0].Limit(ratelimit.Policy{Name: "bot-1", Durability: ratelimit.Async, Limits: []ratelimit.LimitSpec{PerDay("spend", ratelimit.Money, 1000)}})
	w.Settle()
	var ids []hold.ID
	any := func() *Host { return w.Nodes[rng.IntN(len(w.Nodes))] }
	for range 60 {
		w.Pass(time.Duration(rng.IntN(2000)) * time.Millisecond)
		w.TickHolds()
		h := any()
		switch rng.IntN(8) {
		case 0, 1:
			ids = append(ids, h.HoldMoney(int64(rng.IntN(5)), int64(1+rng.IntN(9))*Dollar/10).Hold.ID)
		case 2, 3, 4:
			if len(ids) == 0 {
				continue
			}
			id := ids[rng.IntN(len(ids))]
			if rng.IntN(4) == 0 {
				_, _, _ = h.Holds.Cancel(w.Now, "default", id) // may be closed already, or not known
				continue
			}
			_, _, _ = h.Holds.Settle(w.Now, &hold.Settlement{
				Tenant: "default", ID: id, AsHeld: true, MoneyGiven: rng.IntN(3) > 0,
				Money: int64(rng.IntN(15)) * Dollar / 10, Final: rng.IntN(3) > 0,
			})
		case 5, 6:
			for _, p := range w.Nodes {
				if p != h && rng.IntN(2) == 0 {
					h.FlushTo(p)
				}
			}
		default:
			h.Crash()
		}
	}
	w.Agree()
	w.Pass(2 * time.Minute)
	w.Agree()
	for _, h := range w.Nodes {
		want, seen := int64(1000*Dollar), map[hold.ID]bool{}
		for _, id := range ids {
			if v, err := h.Holds.Get(w.Now, "default", id); err == nil && !seen[id] {
				seen[id] = true
				want -= int64(v.Money.Charged)
			}
		}
		if got := h.Purse(); got != want {
			t.Errorf("%s: %s left, the holds leave %s", h.ID, fmt.Sprint(got), fmt.Sprint(want))
		}
	}
}

// Of the holds that two nodes open for one key, one lasts.
func TestOneHoldForAKey(t *testing.T) {
	w := NewWorld(t, 2, slow(1000))
	open := func(h *Host) hold.View {
		out, kept, err := h.Calls.OpenHold(w.Now, &hold.Request{Request: ratelimit.Request{Tenant: "default", Agent: "bot", Tokens: 100 * Token}, TTL: time.Minute},
			&replica.Once{Tenant: "default", Key: "k", Digest: claim.Digest{1}}, func(o *replica.HoldOutcome) []byte { return []byte(o.Hold.ID.String()) })
		if err != nil || !kept {
			t.Fatal(kept, err)
		}
		return out.Hold
	}
	first := open(w.Nodes[0])
	w.Pass(time.Millisecond)
	second := open(w.Nodes[1])
	w.Agree()
	if n := w.Nodes[1].Stats(w.Now).Calls.Corrected; n != 1 {
		t.Errorf("%d calls count as reversed, want 1", n)
	}
	for _, h := range w.Nodes {
		if net(h) != 100*Token {
			t.Errorf("%s: %d tokens are held", h.ID, net(h)/Token)
		}
		if v, err := h.Holds.Get(w.Now, "default", first.ID); err != nil || v.State != hold.Open {
			t.Errorf("%s: the first hold is %v, %v", h.ID, v.State, err)
		}
		if v, err := h.Holds.Get(w.Now, "default", second.ID); err != nil || v.State != hold.Cancelled {
			t.Errorf("%s: the second hold is %v, %v", h.ID, v.State, err)
		}
		if answer, found, err := h.Calls.Recall(w.Now, &replica.Once{Tenant: "default", Key: "k", Digest: claim.Digest{1}}); !found || err != nil || string(answer) != first.ID.String() {
			t.Errorf("%s answers %q %v %v", h.ID, answer, found, err)
		}
	}
}

// A crash forgets the hold and its key, or neither.
func TestAKeyedHoldCrashesWhole(t *testing.T) {
	w := NewWorld(t, 1, slow(1000))
	a := w.Nodes[0]
	q := &hold.Request{Request: ratelimit.Request{Tenant: "default", Agent: "bot", Tokens: 100 * Token}, TTL: time.Minute}
	for _, flushed := range []bool{true, false} {
		key := fmt.Sprint("k", flushed)
		out, _, err := a.Calls.OpenHold(w.Now, q, &replica.Once{Tenant: "default", Key: key}, func(*replica.HoldOutcome) []byte { return []byte("x") })
		if err != nil {
			t.Fatal(err)
		}
		if flushed {
			a.Flush()
		}
		a.Crash()
		_, known := a.Holds.Get(w.Now, "default", out.Hold.ID)
		_, found, err := a.Calls.Recall(w.Now, &replica.Once{Tenant: "default", Key: key, Digest: claim.Digest{}})
		if err != nil || found != flushed || (known == nil) != flushed {
			t.Errorf("flushed %v: the key is known %v, the hold %v, %v", flushed, found, known, err)
		}
	}
}

// The integrations of the SDKs hold only tokens, and the settlement determines the cost.
func TestAnExhaustedBudgetDeniesHoldsThatStateNoMoney(t *testing.T) {
	w := NewWorld(t, 1, PerHour(100))
	a := w.Nodes[0]
	Family(a)
	for _, cost := range []int64{100*Dollar - 1, 1} {
		out := a.HoldMoney(1, 0)
		if !out.Decision.Allowed {
			t.Fatalf("denied with %d left", a.Purse())
		}
		if _, _, err := a.Holds.Settle(w.Now, &hold.Settlement{Tenant: "default", ID: out.Hold.ID, MoneyGiven: true, Money: cost, Final: true}); err != nil {
			t.Fatal(err)
		}
	}
	if d := a.HoldMoney(1, 0).Decision; d.Allowed || d.Unit != ratelimit.Money {
		t.Errorf("%+v", d)
	}
}

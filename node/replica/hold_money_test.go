package replica

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/openclaw/clawd/node/claim"
	"github.com/openclaw/clawd/node/hold"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// purse is what an agent under family's tenant has left of its money.
func (h *host) purse() int64 {
	h.w.t.Helper()
	v, err := h.Explain(h.w.now, &Request{Tenant: "default", Agent: "bot-1"})
	if err != nil {
		h.w.t.Fatal(err)
	}
	for _, s := range v.Decision.Limits {
		if s.Rule.Unit == ratelimit.Money {
			return s.Left
		}
	}
	h.w.t.Fatal("no limit of money")
	return 0
}

func (h *host) holdMoney(tokens, nano int64) HoldOutcome {
	h.w.t.Helper()
	out, err := h.OpenHold(h.w.now, &hold.Request{TTL: time.Minute, Request: Request{Tenant: "default", Agent: "bot-1", Tokens: tokens * token, Money: nano}})
	if err != nil {
		h.w.t.Fatal(err)
	}
	return out
}

func TestAHoldOfMoney(t *testing.T) {
	for _, c := range []struct {
		name     string
		settle   hold.Settlement // of 100 tokens and 5 dollars
		left     int64
		charged  rating.Nano
		returned rating.Nano
		overrun  rating.Nano
	}{
		{"less", hold.Settlement{Used: 50 * token, MoneyGiven: true, Money: 2 * dollar, Final: true}, 98 * dollar, 2 * dollar, 3 * dollar, 0},
		{"more", hold.Settlement{Used: 50 * token, MoneyGiven: true, Money: 8 * dollar, Final: true}, 92 * dollar, 8 * dollar, 0, 3 * dollar},
		{"nothing", hold.Settlement{MoneyGiven: true, Final: true}, 100 * dollar, 0, 5 * dollar, 0},
		{"unsaid", hold.Settlement{Used: 50 * token, Final: true}, 95 * dollar, 5 * dollar, 0, 0},
		{"so far", hold.Settlement{Used: 50 * token, MoneyGiven: true, Money: dollar}, 95 * dollar, 5 * dollar, 0, 0},
		{"by its usage", hold.Settlement{Used: 50 * token, Final: true, Usage: &rating.Event{Model: "gpt-4", Usage: rating.Usage{OutputTokens: 100_000, Requests: 1}}}, 99 * dollar, dollar, 4 * dollar, 0},
		{"by word against usage", hold.Settlement{Used: 50 * token, MoneyGiven: true, Money: 3 * dollar, Final: true, Usage: &rating.Event{Model: "gpt-4", Usage: rating.Usage{OutputTokens: 100_000, Requests: 1}}}, 97 * dollar, 3 * dollar, 2 * dollar, 0},
		{"usage without a price", hold.Settlement{Used: 50 * token, Final: true, Usage: &rating.Event{Model: "other", Usage: rating.Usage{OutputTokens: 100_000, Requests: 1}}}, 95 * dollar, 5 * dollar, 0, 0},
	} {
		w := newWorld(t, 2, perHour(100))
		a, b := w.nodes[0], w.nodes[1]
		family(a)
		a.price(rating.Price{Model: "gpt-*", Currency: "USD", OutputPerMillion: 10 * usd})
		w.pass(time.Second)
		v := a.holdMoney(100, 5*dollar).Hold
		if got := a.purse(); got != 95*dollar || v.Money.Held != 5*dollar || !v.Money.Limited {
			t.Fatalf("%s: %d left, %+v", c.name, got, v.Money)
		}
		w.settle()
		s := c.settle
		s.Tenant, s.ID = "default", v.ID
		out, _, err := b.SettleHold(w.now, &s)
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		if m := out.Hold.Money; m.Charged != c.charged || m.Returned != c.returned || m.Overrun != c.overrun {
			t.Errorf("%s: %+v", c.name, m)
		}
		if out, _, err := b.SettleHold(w.now, &s); s.Final && (err != nil || !out.Again) {
			t.Errorf("%s: the second time %+v, %v", c.name, out, err)
		}
		w.agree()
		for _, h := range w.nodes {
			if got := h.purse(); got != c.left {
				t.Errorf("%s: %s has %d left", c.name, h.id, got)
			}
		}
	}
}

// A hold without money still takes what its usage cost, where money is limited.
func TestAHoldLearnsItsPrice(t *testing.T) {
	w := newWorld(t, 1, perHour(100))
	a := w.nodes[0]
	family(a)
	a.price(rating.Price{Model: "gpt-*", Currency: "USD", OutputPerMillion: 10 * usd})
	w.pass(time.Second)
	v := a.holdMoney(100, 0).Hold
	s := hold.Settlement{Tenant: "default", ID: v.ID, Used: 50 * token, Final: true, Usage: &rating.Event{Model: "gpt-4", Usage: rating.Usage{OutputTokens: 200_000, Requests: 1}}}
	out, _, err := a.SettleHold(w.now, &s)
	if err != nil || out.Hold.Money.Overrun != 2*dollar || a.purse() != 98*dollar {
		t.Errorf("%+v, %v, %d left", out.Hold, err, a.purse())
	}
}

// Money is denied as everything else: whole or not at all.
func TestFiftyHoldsOfMoney(t *testing.T) {
	w := newWorld(t, 1, perHour(100))
	a := w.nodes[0]
	a.limit(ratelimit.Policy{Name: "bot-1", Limits: []ratelimit.LimitSpec{perDay("spend", ratelimit.Money, 5)}})
	granted := 0
	for range 1000 {
		out := a.holdMoney(0, dollar/10)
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
	w := newWorld(t, 2+rng.IntN(2), perHour(100))
	w.nodes[0].limit(ratelimit.Policy{Name: "bot-1", Durability: ratelimit.Async, Limits: []ratelimit.LimitSpec{perDay("spend", ratelimit.Money, 1000)}})
	w.settle()
	var ids []hold.ID
	any := func() *host { return w.nodes[rng.IntN(len(w.nodes))] }
	for range 60 {
		w.pass(time.Duration(rng.IntN(2000)) * time.Millisecond)
		w.tickHolds()
		h := any()
		switch rng.IntN(8) {
		case 0, 1:
			ids = append(ids, h.holdMoney(int64(rng.IntN(5)), int64(1+rng.IntN(9))*dollar/10).Hold.ID)
		case 2, 3, 4:
			if len(ids) == 0 {
				continue
			}
			id := ids[rng.IntN(len(ids))]
			if rng.IntN(4) == 0 {
				_, _, _ = h.CancelHold(w.now, "default", id) // may be closed already, or not known
				continue
			}
			_, _, _ = h.SettleHold(w.now, &hold.Settlement{
				Tenant: "default", ID: id, AsHeld: true, MoneyGiven: rng.IntN(3) > 0,
				Money: int64(rng.IntN(15)) * dollar / 10, Final: rng.IntN(3) > 0,
			})
		case 5, 6:
			for _, p := range w.nodes {
				if p != h && rng.IntN(2) == 0 {
					h.flushTo(p)
				}
			}
		default:
			h.crash()
		}
	}
	w.agree()
	w.pass(2 * time.Minute)
	w.agree()
	for _, h := range w.nodes {
		want, seen := int64(1000*dollar), map[hold.ID]bool{}
		for _, id := range ids {
			if v, err := h.Hold(w.now, "default", id); err == nil && !seen[id] {
				seen[id] = true
				want -= int64(v.Money.Charged)
			}
		}
		if got := h.purse(); got != want {
			t.Errorf("%s: %s left, the holds leave %s", h.id, fmt.Sprint(got), fmt.Sprint(want))
		}
	}
}

// Of the holds that two nodes open for one key, one lasts.
func TestOneHoldForAKey(t *testing.T) {
	w := newWorld(t, 2, slow(1000))
	open := func(h *host) hold.View {
		out, kept, err := h.OpenHoldOnce(w.now, &hold.Request{Request: Request{Tenant: "default", Agent: "bot", Tokens: 100 * token}, TTL: time.Minute},
			&Once{Tenant: "default", Key: "k", Digest: claim.Digest{1}}, func(o *HoldOutcome) []byte { return []byte(o.Hold.ID.String()) })
		if err != nil || !kept {
			t.Fatal(kept, err)
		}
		return out.Hold
	}
	first := open(w.nodes[0])
	w.pass(time.Millisecond)
	second := open(w.nodes[1])
	w.agree()
	if n := w.nodes[1].Stats(w.now).OnceCorrected; n != 1 {
		t.Errorf("%d calls count as reversed, want 1", n)
	}
	for _, h := range w.nodes {
		if h.net() != 100*token {
			t.Errorf("%s: %d tokens are held", h.id, h.net()/token)
		}
		if v, err := h.Hold(w.now, "default", first.ID); err != nil || v.State != hold.Open {
			t.Errorf("%s: the first hold is %v, %v", h.id, v.State, err)
		}
		if v, err := h.Hold(w.now, "default", second.ID); err != nil || v.State != hold.Cancelled {
			t.Errorf("%s: the second hold is %v, %v", h.id, v.State, err)
		}
		if answer, found, err := h.Recall(w.now, "default", "k", claim.Digest{1}); !found || err != nil || string(answer) != first.ID.String() {
			t.Errorf("%s answers %q %v %v", h.id, answer, found, err)
		}
	}
}

// A crash forgets the hold and its key, or neither.
func TestAKeyedHoldCrashesWhole(t *testing.T) {
	w := newWorld(t, 1, slow(1000))
	a := w.nodes[0]
	q := &hold.Request{Request: Request{Tenant: "default", Agent: "bot", Tokens: 100 * token}, TTL: time.Minute}
	for _, flushed := range []bool{true, false} {
		key := fmt.Sprint("k", flushed)
		out, _, err := a.OpenHoldOnce(w.now, q, &Once{Tenant: "default", Key: key}, func(*HoldOutcome) []byte { return []byte("x") })
		if err != nil {
			t.Fatal(err)
		}
		if flushed {
			a.flush()
		}
		a.crash()
		_, known := a.Hold(w.now, "default", out.Hold.ID)
		_, found, err := a.Recall(w.now, "default", key, claim.Digest{})
		if err != nil || found != flushed || (known == nil) != flushed {
			t.Errorf("flushed %v: the key is known %v, the hold %v, %v", flushed, found, known, err)
		}
	}
}

// The integrations of the SDKs hold only tokens, and the settlement determines the cost.
func TestAnExhaustedBudgetDeniesHoldsThatStateNoMoney(t *testing.T) {
	w := newWorld(t, 1, perHour(100))
	a := w.nodes[0]
	family(a)
	for _, cost := range []int64{100*dollar - 1, 1} {
		out := a.holdMoney(1, 0)
		if !out.Decision.Allowed {
			t.Fatalf("denied with %d left", a.purse())
		}
		if _, _, err := a.SettleHold(w.now, &hold.Settlement{Tenant: "default", ID: out.Hold.ID, MoneyGiven: true, Money: cost, Final: true}); err != nil {
			t.Fatal(err)
		}
	}
	if d := a.holdMoney(1, 0).Decision; d.Allowed || d.Unit != ratelimit.Money {
		t.Errorf("%+v", d)
	}
}

package billing_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/rating"
	. "github.com/openclaw/clawd/test/replicatest"
)

// paid is an event of bot-1, which has a budget of 100 dollars. It takes what it costs from there.
func paid(w *World, id string, input uint64) rating.Event {
	return rating.Event{
		EventID: id, Agent: "bot-1", Model: "gpt-4", OccurredAt: rating.UnixMS(w.Now.Wall), Consume: true,
		Usage: rating.Usage{InputTokens: input, Requests: 1},
	}
}

func correctPrice(h *Host, t *testing.T, amount rating.Nano, reason string) {
	t.Helper()
	p := inputPrice("gpt-*", amount)
	if _, _, err := h.Billing.CorrectPrice(h.World.Now, "default", p, rating.PriceCorrection{Reason: reason, By: "ops"}); err != nil {
		t.Fatal(err)
	}
}

// workOff lets all nodes exchange what they know and do their background work.
func workOff(w *World) {
	for range 3 {
		w.Settle()
		w.Pass(time.Second)
		for _, h := range w.Nodes {
			h.Tick(w.Now)
		}
	}
	w.Settle()
}

func change(h *Host, ch billing.UsageChange) (*claim.Correction, bool, error) {
	c, repeated, _, err := h.Billing.CorrectUsage(h.World.Now, "default", &ch)
	return c.Correction, repeated, err
}

// statement returns the usage and the cost of bot-1.
func statement(h *Host) (sum rating.Usage, cost, original rating.Nano) {
	h.World.T.Helper()
	day := rating.DayOf(h.World.Now.Wall)
	rated, err := h.Billing.Statement("default", "bot-1", day, day)
	if err != nil {
		h.World.T.Fatal(err)
	}
	for i := range rated {
		sum, cost = sum.Plus(rated[i].Usage), cost+rated[i].Charge.Total
		for _, was := range rated[i].Former[:min(len(rated[i].Former), 1)] {
			original += was
		}
	}
	return sum, cost, original
}

// A price of 2500 instead of 2.50 uses up a budget. Its correction gives the money back on all nodes, of events and of holds.
func TestACorrectedPriceReturnsTheMoney(t *testing.T) {
	w := NewWorld(t, 2, PerHour(100))
	a, b := w.Nodes[0], w.Nodes[1]
	Family(a)
	a.Price(inputPrice("gpt-*", 2500*USD))
	w.Pass(time.Second)
	w.Settle()
	v, stated := b.HoldMoney(100, Dollar).Hold, b.HoldMoney(100, Dollar).Hold
	a.Bill(paid(w, "e1", 20_000)) // 50 dollars
	b.Bill(paid(w, "e2", 10_000)) // 25 dollars
	used := rating.Event{Model: "gpt-4", Usage: rating.Usage{InputTokens: 10_000, Requests: 1}}
	if _, _, err := b.Holds.Settle(w.Now, &hold.Settlement{Tenant: "default", ID: v.ID, Used: 100 * Token, Final: true, Usage: &used}); err != nil {
		t.Fatal(err)
	}
	if _, _, err := b.Holds.Settle(w.Now, &hold.Settlement{
		Tenant: "default", ID: stated.ID, Used: 100 * Token, Final: true, MoneyGiven: true, Money: Dollar, Usage: &used,
	}); err != nil {
		t.Fatal(err)
	}
	w.Settle()
	if got := a.Purse(); got != -Dollar {
		t.Fatalf("%d left of 100 dollars, want a debt of 1", got)
	}
	correctPrice(a, t, USD*5/2, "typing error")
	workOff(w)
	for _, h := range w.Nodes {
		if got := h.Purse(); got != 99*Dollar-100_000_000 {
			t.Errorf("n%d: %d left, want 100 - 0.05 - 0.025 - 0.025 - 1 dollars", h.ID, got)
		}
		if _, cost, original := statement(h); cost != 125_000_000 || original != 125*USD {
			t.Errorf("n%d bills %v instead of %v", h.ID, cost, original)
		}
		p, _ := h.Billing.PriceAt("default", "gpt-4", w.Now.Wall)
		if len(p.Corrections) != 1 || p.Corrections[0].Reason != "typing error" || p.Corrections[0].Former.InputPerMillion != 2500*USD {
			t.Errorf("n%d: %+v", h.ID, p)
		}
		if h.Billing.Rerating() {
			t.Errorf("n%d has not ended its walk", h.ID)
		}
	}
	correctPrice(a, t, 5*USD, "the list price")
	workOff(w)
	if _, cost, original := statement(b); b.Purse() != 99*Dollar-200_000_000 || cost != 250_000_000 || original != 125*USD {
		t.Errorf("after a second correction: %d left, %v billed, %v at first", b.Purse(), cost, original)
	}
}

func TestWhichPricesCanBeCorrected(t *testing.T) {
	w := NewWorld(t, 1, PerHour(100))
	a := w.Nodes[0]
	a.Price(inputPrice("gpt-*", 2500*USD))
	w.Pass(time.Second)
	euro := inputPrice("gpt-*", USD)
	euro.Currency = "EUR"
	later := inputPrice("gpt-*", USD)
	later.EffectiveFrom = 5
	for _, c := range []struct {
		price rating.Price
		want  error
	}{{inputPrice("gpt-4", USD), errkind.NotFound}, {later, errkind.NotFound}, {euro, billing.ErrCurrency}, {inputPrice("gpt-*", 2500*USD), billing.ErrNoChange}, {inputPrice("gpt-*", -1), rating.ErrInvalidPrice}} {
		if _, _, err := a.Billing.CorrectPrice(w.Now, "default", c.price, rating.PriceCorrection{}); !errors.Is(err, c.want) {
			t.Errorf("%+v: %v, want %v", c.price, err, c.want)
		}
	}
	correctPrice(a, t, USD, "typing error")
	same, _ := a.Billing.PriceAt("default", "gpt-4", w.Now.Wall)
	same.Corrections = nil
	if _, created, _, err := a.Billing.PutPrice(w.Now, "default", same); err != nil || created {
		t.Errorf("publishing the corrected amounts again: created %v, %v", created, err)
	}
	if p, _ := a.Billing.PriceAt("default", "gpt-4", w.Now.Wall); len(p.Corrections) != 1 {
		t.Errorf("its history is lost: %+v", p)
	}
}

// The walk over the claims may end at any time, with the process.
func TestRepricingResumesAfterACrash(t *testing.T) {
	w := NewWorld(t, 1, PerHour(100))
	a := w.Nodes[0]
	Family(a)
	a.Price(inputPrice("gpt-*", 100*USD))
	w.Pass(time.Second)
	const events = 3 * billing.RerateBatch
	for i := range events {
		a.Bill(paid(w, fmt.Sprint("e", i), 1000)) // 0.1 dollars
	}
	a.Flush()
	correctPrice(a, t, 10*USD, "typing error")
	a.Flush()
	if !a.Billing.RerateBatch(w.Now) {
		t.Fatal("one batch is not all")
	}
	half := a.Purse()
	a.Flush()
	a.Billing.RerateBatch(w.Now)
	a.Crash() // the second batch is lost
	if got := a.Purse(); got != half || half <= 40*Dollar || half >= 94*Dollar {
		t.Fatalf("%d left after the crash, %d before", got, half)
	}
	workOff(w)
	if got, want := a.Purse(), int64(100*Dollar-events*Dollar/100); got != want {
		t.Errorf("%d left, want %d", got, want)
	}
}

func TestACorrectedEventCountsOnce(t *testing.T) {
	for _, c := range []struct {
		name   string
		change rating.Usage
		cost   rating.Nano
	}{{"void", rating.Usage{}, 0}, {"amend", rating.Usage{InputTokens: 500_000, Requests: 1}, USD / 2}} {
		w := NewWorld(t, 3, PerHour(100))
		a, b, other := w.Nodes[0], w.Nodes[1], w.Nodes[2]
		Family(a)
		a.Price(inputPrice("gpt-*", USD))
		w.Pass(time.Second)
		w.Settle()
		a.Bill(paid(w, "e1", 2_000_000))
		w.Settle()
		ch := billing.UsageChange{EventID: "e1", Usage: c.change, Reason: "test run", By: "ops"}
		// Two partitioned nodes correct it, neither of which has counted it.
		for _, h := range []*Host{b, other} {
			if got, repeated, err := change(h, ch); err != nil || repeated || got.Base.Event.Usage.InputTokens != 2_000_000 {
				t.Fatalf("%s at n%d: %+v %v %v", c.name, h.ID, got, repeated, err)
			}
		}
		workOff(w)
		for _, h := range w.Nodes {
			if usage, cost, _ := statement(h); usage != c.change || cost != c.cost || h.Purse() != 100*Dollar-int64(c.cost) {
				t.Errorf("%s: n%d counts %+v for %v and has %d left", c.name, h.ID, usage, cost, h.Purse())
			}
			if _, repeated, err := change(h, ch); err != nil || !repeated {
				t.Errorf("%s again at n%d: repeated %v, %v", c.name, h.ID, repeated, err)
			}
			again := ch
			again.Usage.Requests += 5
			if _, _, err := change(h, again); !errors.Is(err, billing.ErrCorrected) {
				t.Errorf("%s in another way at n%d: %v", c.name, h.ID, err)
			}
			var seen []*claim.Correction
			if err := h.Billing.Corrections("default", func(c *claim.Correction) { seen = append(seen, c) }); err != nil || len(seen) != 1 || seen[0].Reason != "test run" {
				t.Errorf("%s: n%d knows the corrections %+v, %v", c.name, h.ID, seen, err)
			}
		}
	}
}

// Both sides of a partition count an event, with other contents. One side corrects what the other has to take back.
func TestACorrectionFollowsTheEventThatCounts(t *testing.T) {
	w := NewWorld(t, 2, PerHour(100))
	a, b := w.Nodes[0], w.Nodes[1]
	Family(a)
	a.Price(inputPrice("gpt-*", USD))
	w.Pass(time.Second)
	w.Settle()
	a.Bill(paid(w, "e1", 3_000_000))
	w.Pass(time.Second)
	b.Bill(paid(w, "e1", 2_000_000))
	if _, _, err := change(b, billing.UsageChange{EventID: "e1", Usage: rating.Usage{InputTokens: 1_000_000, Requests: 1}}); err != nil {
		t.Fatal(err)
	}
	workOff(w)
	for _, h := range w.Nodes {
		if usage, cost, _ := statement(h); usage.InputTokens != 1_000_000 || usage.Requests != 1 || cost != USD || h.Purse() != 99*Dollar {
			t.Errorf("n%d counts %+v for %v and has %d left", h.ID, usage, cost, h.Purse())
		}
	}
	correctPrice(a, t, 2*USD, "typing error")
	workOff(w)
	for _, h := range w.Nodes {
		if _, cost, _ := statement(h); cost != 2*USD || h.Purse() != 98*Dollar {
			t.Errorf("with a corrected price, n%d bills %v and has %d left", h.ID, cost, h.Purse())
		}
	}
}

func TestOnlyRememberedEventsCanBeCorrected(t *testing.T) {
	w := NewWorld(t, 1, PerHour(100))
	a := w.Nodes[0]
	if _, _, err := change(a, billing.UsageChange{EventID: "e1"}); !errors.Is(err, billing.ErrUnknownEvent) {
		t.Errorf("%v", err)
	}
	a.Bill(paid(w, "e1", 1000))
	w.Pass(claim.EventLife)
	if _, _, err := change(a, billing.UsageChange{EventID: "e1"}); !errors.Is(err, billing.ErrUnknownEvent) {
		t.Errorf("%v", err)
	}
}

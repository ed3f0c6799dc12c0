package billing_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/rating"
	. "github.com/openclaw/clawd/test/replicatest"
)

func inputPrice(model string, amount rating.Nano) rating.Price {
	return rating.Price{Model: model, Currency: "USD", InputPerMillion: amount}
}

func TestPricesAreFrozen(t *testing.T) {
	w := NewWorld(t, 1, PerHour(100))
	a := w.Nodes[0]
	put := func(p rating.Price, want error) {
		t.Helper()
		if _, _, _, err := a.Billing.PutPrice(w.Now, "default", p); !errors.Is(err, want) {
			t.Errorf("%s from %d: %v, want %v", p.Model, int64(p.EffectiveFrom)-w.Now.Wall, err, want)
		}
	}
	past, future := rating.UnixMS(w.Now.Wall-1000), rating.UnixMS(w.Now.Wall+1000)
	old := inputPrice("gpt-4", USD)
	old.EffectiveFrom = past
	put(old, nil) // nothing had a price
	put(old, nil) // the same again
	changed := old
	changed.InputPerMillion = 2 * USD
	put(changed, billing.ErrPriceFrozen)
	later := old
	later.EffectiveFrom++
	put(later, billing.ErrPriceFrozen)
	all := inputPrice("*", USD)
	all.EffectiveFrom = past
	put(all, billing.ErrPriceFrozen) // what it matches may have a price
	next := inputPrice("gpt-4", 3*USD)
	next.EffectiveFrom = future
	put(next, nil)
	next.InputPerMillion = 4 * USD
	put(next, nil) // not in force yet
	euro := inputPrice("other", USD)
	euro.Currency = "EUR"
	put(euro, billing.ErrCurrency)

	if list := a.Billing.Prices("default", "", "", 10); len(list) != 2 || list[1].InputPerMillion != 4*USD {
		t.Errorf("%+v", list)
	}
	if _, err := a.Billing.DeletePrice(w.Now, "default", "gpt-4"); err != nil {
		t.Error(err)
	}
	if _, err := a.Billing.DeletePrice(w.Now, "default", "gpt-4"); !errors.Is(err, billing.ErrPriceFrozen) {
		t.Errorf("deleting what is in force: %v", err)
	}
	if _, err := a.Billing.DeletePrice(w.Now, "default", "none"); !errors.Is(err, errkind.NotFound) {
		t.Errorf("deleting what is not there: %v", err)
	}
}

// Prices survive a restart and reach the peers, each tenant has its own, and
// what had no price is priced once there is one.
func TestPricesAreReplicated(t *testing.T) {
	w := NewWorld(t, 2, PerHour(100))
	a, b := w.Nodes[0], w.Nodes[1]
	w.Pass(time.Second)
	e := w.Event("early")
	if out := b.Bill(e); out.Priced {
		t.Errorf("priced without a price: %+v", out)
	}
	p := inputPrice("gpt-4", 5*USD)
	p.EffectiveFrom = rating.UnixMS(w.Now.Wall - 500)
	a.Price(p)
	w.Settle()
	for _, h := range w.Nodes {
		h.Crash()
	}
	w.Settle()
	for _, h := range w.Nodes {
		day := rating.DayOf(w.Now.Wall)
		rated, err := h.Billing.Statement("default", "bot", day, day)
		if err != nil || len(rated) != 1 || !rated[0].Priced || rated[0].Charge.Total != 5_000_000 {
			t.Errorf("%s bills %+v, %v", h.ID, rated, err)
		}
		if list := h.Billing.Prices("other", "", "", 10); len(list) != 0 {
			t.Errorf("another tenant sees %+v", list)
		}
	}
}

// A list of thousands of prices is imported version by version, and loaded so at each start. Neither compiles the list each time.
func TestManyPricesAreCompiledOnce(t *testing.T) {
	w := NewWorld(t, 1, PerHour(100))
	a := w.Nodes[0]
	for i := range 100 {
		a.Price(inputPrice(fmt.Sprint("model-", i), USD))
		if a.Billing.Compiled("default") {
			t.Fatal("publishing a price compiled all")
		}
	}
	a.Flush()
	a.Crash()
	if a.Billing.Compiled("default") {
		t.Error("the start compiled all before they were read")
	}
	if p, ok := a.Billing.PriceAt("default", "model-99", w.Now.Wall); !ok || p.InputPerMillion != USD || len(a.Billing.Prices("default", "", "", 1000)) != 100 {
		t.Errorf("%+v %v", p, ok)
	}
}

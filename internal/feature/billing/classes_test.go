package billing_test

import (
	"errors"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/rating"
	. "github.com/openclaw/clawd/test/replicatest"
)

// Tokens written to a cache have a price of their own. The event counts once, with all of its parts, and is voided as a whole.
func TestAnEventIsBilledInParts(t *testing.T) {
	w := NewWorld(t, 2, PerHour(100))
	a, b := w.Nodes[0], w.Nodes[1]
	Family(a)
	a.Price(inputPrice("gpt-4", USD))
	w.Pass(time.Second)
	w.Settle()
	v := b.HoldMoney(100, Dollar).Hold
	before := paid(w, "before", 1_000_000)
	before.CacheWriteTokens = 400_000
	a.Bill(before) // as a whole
	a.Price(inputPrice("gpt-4#cache-write", 5*USD))
	w.Pass(time.Second)
	w.Settle()
	e := paid(w, "e1", 1_000_000)
	e.CacheWriteTokens = 400_000
	const cost = USD*6/10 + 2*USD
	out := a.Bill(e)
	if out.Charge.Total != cost || a.Billing.Stats().Events != 1+2 || len(out.Charge.Items) != 3 || out.Charge.Items[2].Meter != "cache_write_input" {
		t.Errorf("%+v", out)
	}
	w.Settle()
	for _, h := range w.Nodes {
		if again := h.Bill(e); !again.Duplicate || again.Charge.Total != cost {
			t.Errorf("again at n%d: %+v", h.ID, again)
		}
		if again := h.Bill(before); !again.Duplicate || again.Charge.Total != USD {
			t.Errorf("again at n%d, with newer prices: %+v", h.ID, again)
		}
		other := e
		other.CacheWriteTokens++
		if _, _, err := h.Billing.RecordUsage(w.Now, "default", &other); !errors.Is(err, billing.ErrEventConflict) {
			t.Errorf("with other contents at n%d: %v", h.ID, err)
		}
		if usage, total, _ := statement(h); usage.InputTokens != 2_000_000 || usage.Requests != 2 || total != USD+cost || h.Purse() != int64(99*Dollar-USD-cost) {
			t.Errorf("n%d counts %+v for %v and has %d left", h.ID, usage, total, h.Purse())
		}
	}
	if _, _, err := change(b, billing.UsageChange{EventID: "e1", Reason: "test run"}); err != nil {
		t.Fatal(err)
	}
	settled, _, err := b.Holds.Settle(w.Now, &hold.Settlement{Tenant: "default", ID: v.ID, Used: 100 * Token, Final: true, Usage: &rating.Event{Model: "gpt-4", Usage: e.Usage}})
	if err != nil || settled.Usage.Charge.Total != cost || settled.Hold.Money.Charged != cost {
		t.Errorf("a settlement: %+v %v", settled, err)
	}
	workOff(w)
	for _, h := range w.Nodes {
		if usage, total, _ := statement(h); usage.InputTokens != 2_000_000 || total != USD+cost || h.Purse() != int64(100*Dollar-USD-cost) {
			t.Errorf("after the correction, n%d counts %+v for %v and has %d left", h.ID, usage, total, h.Purse())
		}
	}
}

// Two partitioned nodes amend an event so that other prices apply. The earlier amendment counts, also after a crash.
func TestAmendmentsWithOtherPricesConverge(t *testing.T) {
	w := NewWorld(t, 2, PerHour(100))
	a, b := w.Nodes[0], w.Nodes[1]
	Family(a)
	price := inputPrice("gpt-4", USD)
	price.CacheWritePerMillion = new(rating.Nano(2 * USD))
	price.LongContext = []rating.ContextPrice{{Above: 2_000_000, InputPerMillion: 3 * USD, CacheWritePerMillion: new(rating.Nano(4 * USD))}}
	a.Price(price)
	w.Pass(time.Second)
	e := paid(w, "e", 2_000_000)
	e.CacheWriteTokens = 1_000_000
	a.Bill(e)
	w.Settle()
	for i, tokens := range []uint64{3_000_000, 5_000_000} {
		if _, _, err := change(w.Nodes[i], billing.UsageChange{EventID: "e", Usage: rating.Usage{InputTokens: tokens, Requests: 1}}); err != nil {
			t.Fatal(err)
		}
		w.Pass(time.Second)
	}
	b.Flush()
	b.Crash()
	workOff(w)
	for _, h := range w.Nodes {
		if usage, total, _ := statement(h); usage.InputTokens != 3_000_000 || total != 10*USD || h.Purse() != int64(90*Dollar) {
			t.Errorf("n%d counts %+v for %v and has %d left", h.ID, usage, total, h.Purse())
		}
	}
}

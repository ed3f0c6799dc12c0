package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/openclaw/clawd/node/hold"
	"github.com/openclaw/clawd/rating"
)

// Tokens written to a cache have a price of their own. The event counts once, with all of its parts, and is voided as a whole.
func TestAnEventIsBilledInParts(t *testing.T) {
	w := newWorld(t, 2, perHour(100))
	a, b := w.nodes[0], w.nodes[1]
	family(a)
	a.price(inputPrice("gpt-4", usd))
	w.pass(time.Second)
	w.settle()
	v := b.holdMoney(100, dollar).Hold
	before := w.paid("before", 1_000_000)
	before.CacheWriteTokens = 400_000
	a.bill(before) // as a whole
	a.price(inputPrice("gpt-4#cache-write", 5*usd))
	w.pass(time.Second)
	w.settle()
	e := w.paid("e1", 1_000_000)
	e.CacheWriteTokens = 400_000
	const cost = usd*6/10 + 2*usd
	out := a.bill(e)
	if out.Charge.Total != cost || len(out.parts) != 1 || len(out.Charge.Items) != 3 || out.Charge.Items[2].Meter != "cache_write_input" {
		t.Errorf("%+v", out)
	}
	w.settle()
	for _, h := range w.nodes {
		if again := h.bill(e); !again.Duplicate || again.Charge.Total != cost {
			t.Errorf("again at n%d: %+v", h.id, again)
		}
		if again := h.bill(before); !again.Duplicate || again.Charge.Total != usd {
			t.Errorf("again at n%d, with newer prices: %+v", h.id, again)
		}
		other := e
		other.CacheWriteTokens++
		if _, _, err := h.RecordUsage(w.now, "default", &other); !errors.Is(err, ErrEventConflict) {
			t.Errorf("with other contents at n%d: %v", h.id, err)
		}
		if usage, total, _ := h.statement(); usage.InputTokens != 2_000_000 || usage.Requests != 2 || total != usd+cost || h.purse() != int64(99*dollar-usd-cost) {
			t.Errorf("n%d counts %+v for %v and has %d left", h.id, usage, total, h.purse())
		}
	}
	if _, _, err := b.change(UsageChange{EventID: "e1", Reason: "test run"}); err != nil {
		t.Fatal(err)
	}
	settled, _, err := b.SettleHold(w.now, &hold.Settlement{Tenant: "default", ID: v.ID, Used: 100 * token, Final: true, Usage: &rating.Event{Model: "gpt-4", Usage: e.Usage}})
	if err != nil || settled.Usage.Charge.Total != cost || settled.Hold.Money.Charged != cost {
		t.Errorf("a settlement: %+v %v", settled, err)
	}
	w.workOff()
	for _, h := range w.nodes {
		if usage, total, _ := h.statement(); usage.InputTokens != 2_000_000 || total != usd+cost || h.purse() != int64(100*dollar-usd-cost) {
			t.Errorf("after the correction, n%d counts %+v for %v and has %d left", h.id, usage, total, h.purse())
		}
	}
}

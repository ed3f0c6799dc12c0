package billing_test

import (
	"errors"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	. "github.com/openclaw/clawd/test/replicatest"
)

// An event that is reported days late is billed on its day, once on all nodes, and counts in the budget of that day.
func TestLateUsageIsBilledOnItsDay(t *testing.T) {
	w := NewWorld(t, 2, PerHour(100))
	a, b := w.Nodes[0], w.Nodes[1]
	a.Limit(ratelimit.Policy{Name: "bot-1", Limits: []ratelimit.LimitSpec{PerDay("spend", ratelimit.Money, 100)}})
	a.Price(inputPrice("gpt-4", USD))
	w.Pass(time.Second)
	late := paid(w, "late", 5_000_000)
	w.Settle()
	w.Pass(72 * time.Hour)
	b.Purse() // the budget is in use today
	if _, _, err := a.Billing.RecordUsage(w.Now, "default", &late); !errors.Is(err, billing.ErrTooLate) {
		t.Fatalf("without a closing period: %v", err)
	}
	if _, err := a.Billing.SetClosing(w.Now, "default", billing.Closing{Days: 5}); err != nil {
		t.Fatal(err)
	}
	w.Settle()
	for i, h := range []*Host{b, a, b} {
		if out := h.Bill(late); out.Duplicate != (i > 0) || out.Charge.Total != 5*USD {
			t.Errorf("report %d: %+v", i, out)
		}
		w.Settle()
	}
	day := rating.DayOf(int64(late.OccurredAt))
	for _, h := range w.Nodes {
		rated, err := h.Billing.Statement("default", "bot-1", day, day+5)
		if err != nil || len(rated) != 1 || rated[0].Day != day || rated[0].Charge.Total != 5*USD {
			t.Errorf("n%d bills %+v, %v", h.ID, rated, err)
		}
		if left := h.Purse(); left != 100*Dollar {
			t.Errorf("n%d: %d left today, want all", h.ID, left)
		}
	}
	w.Pass(60 * time.Hour) // the event is too old, and its ID still known: it was reported 60 hours ago
	if out, _, err := a.Billing.RecordUsage(w.Now, "default", &late); !errors.Is(err, billing.ErrTooLate) && !out.Duplicate {
		t.Errorf("much later: %+v %v", out, err)
	}
	other := w.Event("after")
	a.Bill(other)
	w.Settle()
	w.Pass(4 * 24 * time.Hour)
	if out := b.Bill(other); !out.Duplicate {
		t.Errorf("a repeated report after four days is billed again: %+v", out)
	}
	if _, err := a.Billing.SetClosing(w.Now, "default", billing.Closing{Days: 36}); !errors.Is(err, errkind.Invalid) {
		t.Error(err)
	}
}

// The ID of an event that was reported under a short period is forgotten sooner than a longer period would accept the event.
func TestLengthenedClosingPeriodBillsNoEventTwice(t *testing.T) {
	w := NewWorld(t, 2, PerHour(100))
	a, b := w.Nodes[0], w.Nodes[1]
	set := func(c billing.Closing) {
		t.Helper()
		if _, err := a.Billing.SetClosing(w.Now, "default", c); err != nil {
			t.Fatal(err)
		}
		w.Settle()
	}
	expectRefusal := func(e rating.Event) {
		t.Helper()
		for _, h := range w.Nodes {
			if out, _, err := h.Billing.RecordUsage(w.Now, "default", &e); !errors.Is(err, billing.ErrBeforeClosing) {
				t.Errorf("n%d answers the repeated event %s with %+v, %v", h.ID, e.EventID, out, err)
			}
		}
	}
	first, unreported := w.Event("first"), w.Event("unreported")
	a.Bill(first)
	w.Settle()
	set(billing.Closing{Days: 3})
	w.Pass(time.Hour)
	second, late := w.Event("second"), w.Event("late")
	b.Bill(second)
	w.Pass(49 * time.Hour)
	expectRefusal(first)
	if out := b.Bill(late); out.Duplicate {
		t.Errorf("usage after the change: %+v", out)
	}

	set(billing.Closing{Days: 10})
	expectRefusal(first)
	w.Pass(48 * time.Hour)
	expectRefusal(second)

	set(billing.Closing{Days: 10, Backfill: true})
	if out := b.Bill(unreported); out.Duplicate {
		t.Errorf("with backfill: %+v", out)
	}
}

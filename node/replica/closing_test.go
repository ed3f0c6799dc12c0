package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// An event that is reported days late is billed on its day, once on all nodes, and counts in the budget of that day.
func TestLateUsageIsBilledOnItsDay(t *testing.T) {
	w := newWorld(t, 2, perHour(100))
	a, b := w.nodes[0], w.nodes[1]
	a.limit(ratelimit.Policy{Name: "bot-1", Limits: []ratelimit.LimitSpec{perDay("spend", ratelimit.Money, 100)}})
	a.price(inputPrice("gpt-4", usd))
	w.pass(time.Second)
	late := w.paid("late", 5_000_000)
	w.settle()
	w.pass(72 * time.Hour)
	b.purse() // the budget is in use today
	if _, _, err := a.RecordUsage(w.now, "default", &late); !errors.Is(err, ErrTooLate) {
		t.Fatalf("without a closing period: %v", err)
	}
	if _, err := a.SetClosing(w.now, "default", Closing{Days: 5}); err != nil {
		t.Fatal(err)
	}
	w.settle()
	for i, h := range []*host{b, a, b} {
		if out := h.bill(late); out.Duplicate != (i > 0) || out.Charge.Total != 5*usd {
			t.Errorf("report %d: %+v", i, out)
		}
		w.settle()
	}
	day := rating.DayOf(int64(late.OccurredAt))
	for _, h := range w.nodes {
		rated, err := h.Statement("default", "bot-1", day, day+5)
		if err != nil || len(rated) != 1 || rated[0].Day != day || rated[0].Charge.Total != 5*usd {
			t.Errorf("n%d bills %+v, %v", h.id, rated, err)
		}
		if left := h.purse(); left != 100*dollar {
			t.Errorf("n%d: %d left today, want all", h.id, left)
		}
	}
	w.pass(60 * time.Hour) // the event is too old, and its ID still known: it was reported 60 hours ago
	if out, _, err := a.RecordUsage(w.now, "default", &late); !errors.Is(err, ErrTooLate) && !out.Duplicate {
		t.Errorf("much later: %+v %v", out, err)
	}
	other := w.event("after")
	a.bill(other)
	w.settle()
	w.pass(4 * 24 * time.Hour)
	if out := b.bill(other); !out.Duplicate {
		t.Errorf("a repeated report after four days is billed again: %+v", out)
	}
	if _, err := a.SetClosing(w.now, "default", Closing{Days: 36}); !errors.Is(err, ErrLimit) {
		t.Error(err)
	}
}

// The ID of an event that was reported under a short period is forgotten sooner than a longer period would accept the event.
func TestLengthenedClosingPeriodBillsNoEventTwice(t *testing.T) {
	w := newWorld(t, 2, perHour(100))
	a, b := w.nodes[0], w.nodes[1]
	set := func(c Closing) {
		t.Helper()
		if _, err := a.SetClosing(w.now, "default", c); err != nil {
			t.Fatal(err)
		}
		w.settle()
	}
	expectRefusal := func(e rating.Event) {
		t.Helper()
		for _, h := range w.nodes {
			if out, _, err := h.RecordUsage(w.now, "default", &e); !errors.Is(err, ErrBeforeClosing) {
				t.Errorf("n%d answers the repeated event %s with %+v, %v", h.id, e.EventID, out, err)
			}
		}
	}
	first, unreported := w.event("first"), w.event("unreported")
	a.bill(first)
	w.settle()
	set(Closing{Days: 3})
	w.pass(time.Hour)
	second, late := w.event("second"), w.event("late")
	b.bill(second)
	w.pass(49 * time.Hour)
	expectRefusal(first)
	if out := b.bill(late); out.Duplicate {
		t.Errorf("usage after the change: %+v", out)
	}

	set(Closing{Days: 10})
	expectRefusal(first)
	w.pass(48 * time.Hour)
	expectRefusal(second)

	set(Closing{Days: 10, Backfill: true})
	if out := b.bill(unreported); out.Duplicate {
		t.Errorf("with backfill: %+v", out)
	}
}

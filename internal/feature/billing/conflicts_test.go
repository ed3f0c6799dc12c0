package billing_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/rating"
	. "github.com/openclaw/clawd/test/replicatest"
)

// Two nodes that accept different contents under one ID agree on a winner, and report the conflict.
func TestUsageConflictsAreListed(t *testing.T) {
	w := NewWorld(t, 2, PerHour(100))
	a, b := w.Nodes[0], w.Nodes[1]
	for i := range 5 {
		e := w.Event(fmt.Sprint("e", i))
		a.Bill(e)
		w.Pass(time.Millisecond)
		if i%2 == 0 {
			e.Usage.OutputTokens++
		}
		b.Bill(e)
	}
	w.Settle()
	w.Settle()
	for _, h := range w.Nodes {
		var found []billing.UsageConflict
		after, pages := "", 0
		for {
			list, next, err := h.Billing.UsageConflicts(w.Now, "default", after, 1)
			if err != nil || len(list) > 1 {
				t.Fatal(list, err)
			}
			found = append(found, list...)
			after, pages = next, pages+1
			if next == "" {
				break
			}
		}
		if len(found) != 3 || pages < 3 {
			t.Errorf("%s lists %+v on %d pages", h.ID, found, pages)
		}
		for _, c := range found {
			if len(c.Claims) != 2 || c.Claims[0].Applied == c.Claims[1].Applied {
				t.Errorf("%s: %+v", h.ID, c)
			}
		}
		if list, _, err := h.Billing.UsageConflicts(w.Now, "other", "", 10); len(list) > 0 || err != nil {
			t.Errorf("another tenant sees %+v, %v", list, err)
		}
	}
}

func TestOnlyTimesThatCallersStateAreInConflict(t *testing.T) {
	w := NewWorld(t, 2, PerHour(100))
	for _, h := range w.Nodes {
		repeated := w.Event("repeated")
		repeated.OccurredAt = 0
		h.Bill(repeated)
		dated := w.Event("dated")
		dated.OccurredAt -= rating.UnixMS(time.Hour.Milliseconds())
		h.Bill(dated)
		w.Pass(2 * time.Second)
	}
	w.Settle()
	w.Settle()
	list, _, err := w.Nodes[0].Billing.UsageConflicts(w.Now, "default", "", 10)
	if err != nil || len(list) != 1 {
		t.Fatalf("got %+v, %v, want one conflict", list, err)
	}
	if age := w.Now.Wall - int64(list[0].Claims[0].Event.OccurredAt); age < time.Hour.Milliseconds() {
		t.Errorf("the conflict is about the event without a time: %+v", list[0].Claims[0])
	}
}

package replica

import (
	"fmt"
	"testing"
	"time"
)

// Two nodes that accept different contents under one ID agree on a winner, and report the conflict.
func TestUsageConflictsAreListed(t *testing.T) {
	w := newWorld(t, 2, perHour(100))
	a, b := w.nodes[0], w.nodes[1]
	for i := range 5 {
		e := w.event(fmt.Sprint("e", i))
		a.bill(e)
		w.pass(time.Millisecond)
		if i%2 == 0 {
			e.Usage.OutputTokens++
		}
		b.bill(e)
	}
	w.settle()
	w.settle()
	for _, h := range w.nodes {
		var found []UsageConflict
		after, pages := "", 0
		for {
			list, next, err := h.UsageConflicts(w.now, "default", after, 1)
			if err != nil || len(list) > 1 {
				t.Fatal(list, err)
			}
			found = append(found, list...)
			if after, pages = next, pages+1; next == "" {
				break
			}
		}
		if len(found) != 3 || pages < 3 {
			t.Errorf("%s lists %+v on %d pages", h.id, found, pages)
		}
		for _, c := range found {
			if len(c.Claims) != 2 || c.Claims[0].Applied == c.Claims[1].Applied {
				t.Errorf("%s: %+v", h.id, c)
			}
		}
		if list, _, err := h.UsageConflicts(w.now, "other", "", 10); len(list) > 0 || err != nil {
			t.Errorf("another tenant sees %+v, %v", list, err)
		}
	}
}

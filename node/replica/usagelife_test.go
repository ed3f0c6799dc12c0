package replica

import (
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/storage"
)

// sumsKept counts the sums of usage on a node's disk, and their rows.
func (h *host) sumsKept() (sums, rows int) {
	h.w.t.Helper()
	err := h.store.Cells(crdt.KindUsage, "", "", func(_ string, c *storage.Cell) bool {
		sums++
		rows += len(c.Slots)
		return true
	})
	if err != nil {
		h.w.t.Fatal(err)
	}
	return sums, rows
}

// The usage of a day is kept for 400 days, also across a restart, long after its claims and replicated rows are
// collected. Then it is removed.
func TestTheSumsOfADayOutliveItsEvents(t *testing.T) {
	w := newWorld(t, 2, perHour(100))
	a, b := w.nodes[0], w.nodes[1]
	a.price(rating.Price{Model: "gpt-4", Currency: "USD", InputPerMillion: 2 * usd})
	day := rating.DayOf(w.now.Wall)
	for _, e := range []string{"e1", "e2", "e3"} {
		a.bill(w.event(e))
	}
	b.bill(w.event("e4"))
	w.settle()
	days := func(n int) {
		w.pass(time.Duration(n) * 24 * time.Hour)
		for range 12 { // walks over all kinds of cells
			for _, h := range w.nodes {
				if _, err := h.Collect(w.now, 1000); err != nil {
					t.Fatal(err)
				}
			}
			w.pass(time.Second)
			w.settle()
		}
	}
	bill := func(h *host) (requests uint64, total rating.Nano) {
		rated, err := h.Statement("default", "bot", day, day)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range rated {
			requests, total = requests+r.Usage.Requests, total+r.Charge.Total
		}
		return requests, total
	}
	wantRequests, wantTotal := bill(a)
	if wantRequests != 4 || wantTotal == 0 {
		t.Fatalf("%d requests cost %v", wantRequests, wantTotal)
	}
	for _, age := range []int{3, 90, 306} { // 399 days in all
		days(age)
		for _, h := range w.nodes {
			h.flush()
			h.crash()
			if requests, total := bill(h); requests != wantRequests || total != wantTotal {
				t.Errorf("%s says after %d more days: %d requests, %v", h.id, age, requests, total)
			}
		}
	}
	if sums, rows := a.sumsKept(); sums == 0 || rows > 0 {
		t.Errorf("after 399 days there are %d sums with %d rows", sums, rows)
	}
	days(3)
	for _, h := range w.nodes {
		if sums, _ := h.sumsKept(); sums > 0 {
			t.Errorf("%s keeps %d sums for ever", h.id, sums)
		}
	}
}

// The agents of a tenant that used something are listed in order, a page at a time.
func TestUsageAgents(t *testing.T) {
	w := newWorld(t, 1, perHour(100))
	a := w.nodes[0]
	for _, agent := range []string{"c", "a", "b", "aé", "a/b"} {
		e := w.event("e-" + agent)
		e.Agent = agent
		a.bill(e)
	}
	other := w.event("other")
	if _, _, err := a.RecordUsage(w.now, "another", &other); err != nil {
		t.Fatal(err)
	}
	a.flush()
	var all []string
	after := ""
	for {
		page, err := a.UsageAgents("default", after, 2)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, page...)
		if len(page) < 2 {
			break
		}
		after = page[1]
	}
	want := []string{"a", "a/b", "aé", "b", "c"}
	if !slices.Equal(all, want) {
		t.Errorf("%q, want %q", all, want)
	}
}

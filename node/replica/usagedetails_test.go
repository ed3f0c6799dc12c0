package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/rating"
)

// tagged returns the input tokens of bot-1 on a day by tag.
func (h *host) tagged(day uint32) string {
	h.w.t.Helper()
	sums := make(map[string]uint64)
	in := StatementRange{From: day, To: day, Breakdown: rating.Breakdown{Zone: time.UTC, Tags: true}}
	if err := h.EachLine(h.w.now, "default", "bot-1", in, func(l *rating.Rated) error {
		sums[l.Tag] += l.Usage.InputTokens
		return nil
	}); err != nil {
		h.w.t.Fatal(err)
	}
	return fmt.Sprint(sums)
}

// Two partitioned nodes bill one event with different tags, and the one that loses amends it and restarts.
func TestDetailsFollowTheEventThatCounts(t *testing.T) {
	w := newWorld(t, 2, perHour(100))
	e, day := w.paid("e", 10), rating.DayOf(w.now.Wall)
	for i, tag := range []string{"won", "lost"} {
		e.Tag = tag
		w.nodes[i].bill(e)
		if got := w.nodes[i].tagged(day); got != "map["+tag+":10]" {
			t.Errorf("before a flush: %s", got)
		}
		w.pass(time.Second)
	}
	b := w.nodes[1]
	if _, _, err := b.change(UsageChange{EventID: "e", Usage: rating.Usage{InputTokens: 25, Requests: 1}}); err != nil {
		t.Fatal(err)
	}
	b.flush()
	b.crash()
	w.workOff()
	for _, h := range w.nodes {
		if got := h.tagged(day); got != "map[won:25]" {
			t.Errorf("n%d: %s", h.id, got)
		}
	}
	w.pass(time.Duration(DetailDays) * 24 * time.Hour)
	if got := b.tagged(day); got != "map[:25]" {
		t.Errorf("after the life of details: %s", got)
	}
}

package billing_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/rating"
	. "github.com/openclaw/clawd/test/replicatest"
)

// tagged returns the input tokens of bot-1 on a day by tag.
func tagged(h *Host, day uint32) string {
	h.World.T.Helper()
	sums := make(map[string]uint64)
	in := billing.StatementRange{From: day, To: day, Breakdown: rating.Breakdown{Zone: time.UTC, Tags: true}}
	if err := h.Billing.EachLine(h.World.Now, "default", "bot-1", in, func(l *rating.Rated) error {
		sums[l.Tag] += l.Usage.InputTokens
		return nil
	}); err != nil {
		h.World.T.Fatal(err)
	}
	return fmt.Sprint(sums)
}

// Two partitioned nodes bill one event with different tags, and the one that loses amends it and restarts.
func TestDetailsFollowTheEventThatCounts(t *testing.T) {
	w := NewWorld(t, 2, PerHour(100))
	e, day := paid(w, "e", 10), rating.DayOf(w.Now.Wall)
	for i, tag := range []string{"won", "lost"} {
		e.Tag = tag
		w.Nodes[i].Bill(e)
		if got := tagged(w.Nodes[i], day); got != "map["+tag+":10]" {
			t.Errorf("before a flush: %s", got)
		}
		w.Pass(time.Second)
	}
	b := w.Nodes[1]
	if _, _, err := change(b, billing.UsageChange{EventID: "e", Usage: rating.Usage{InputTokens: 25, Requests: 1}}); err != nil {
		t.Fatal(err)
	}
	b.Flush()
	b.Crash()
	workOff(w)
	for _, h := range w.Nodes {
		if got := tagged(h, day); got != "map[won:25]" {
			t.Errorf("n%d: %s", h.ID, got)
		}
	}
	w.Pass(time.Duration(billing.MaxDetailDays) * 24 * time.Hour)
	if got := tagged(b, day); got != "map[:25]" {
		t.Errorf("after the life of details: %s", got)
	}
}

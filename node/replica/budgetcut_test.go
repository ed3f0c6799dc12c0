package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/ratelimit"
)

// settleAmong is like settle, for nodes that reach only each other.
func (w *world) settleAmong(part []*host) {
	w.t.Helper()
	for range 2 {
		for _, h := range part {
			h.flush()
		}
		for _, h := range part {
			for _, from := range part {
				if from != h {
					h.pull(from)
				}
			}
		}
	}
}

// In a partition, each side admits the remainder of a budget at the start of the partition, and the whole budget of each
// period that begins during it, but no more. After the partition, all nodes know the total, and the next period has no
// debt.
func TestWhatABudgetPassesInAPartition(t *testing.T) {
	const limit, before = 90, 30
	for name, cut := range map[string][][]int{"one is cut off": {{0, 1}, {2}}, "everybody is alone": {{0}, {1}, {2}}} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 3, perHour(100))
			w.nodes[0].limit(ratelimit.Policy{Name: "team", Limits: []ratelimit.LimitSpec{perDay("spend", ratelimit.Money, limit)}})
			w.nodes[0].limit(ratelimit.Policy{Name: "bots", Match: "bot-*", Parent: "team", Limits: []ratelimit.LimitSpec{perMinute("requests", ratelimit.Requests, 1_000_000)}})
			w.settle()
			if !w.nodes[0].ask("bot-0", 0, before*dollar).Allowed {
				t.Fatal("denied")
			}
			w.settle()
			// Each part asks for more than there is, one call at a time.
			spend := func() (admitted int64) {
				for _, numbers := range cut {
					var part []*host
					for _, n := range numbers {
						part = append(part, w.nodes[n])
					}
					for i := range 2 * limit {
						if part[i%len(part)].ask(fmt.Sprint("bot-", i%9), 0, dollar).Allowed {
							admitted++
						}
						w.settleAmong(part)
					}
				}
				return admitted
			}
			parts := int64(len(cut))
			first := before + spend()
			if want := int64(limit) + (parts-1)*(limit-before); first != want {
				t.Errorf("%d admitted of a budget of %d, want %d", first, limit, want)
			}
			w.pass(24 * time.Hour)
			if got, want := spend(), parts*limit; got != want {
				t.Errorf("%d admitted in the next period, want %d", got, want)
			}
			w.settle()
			for _, h := range w.nodes {
				if d := h.ask("bot-1", 0, dollar); d.Allowed || d.Limits[1].Left != (1-parts)*limit*dollar {
					t.Errorf("%s knows of %d left after the heal", h.id, d.Limits[1].Left/dollar)
				}
			}
			w.pass(24 * time.Hour)
			for _, h := range w.nodes {
				if d := h.ask("bot-1", 0, 0); d.Limits[1].Left != limit*dollar {
					t.Errorf("%s has %d of the day after", h.id, d.Limits[1].Left/dollar)
				}
			}
		})
	}
}

package guarantee

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

func refilling(capacity, seconds int64) ratelimit.Policy {
	return ratelimit.Policy{Capacity: capacity, RefillRate: ratelimit.Whole(capacity), IntervalSeconds: ratelimit.Whole(seconds)}
}

func flushAll(w *World) {
	for _, h := range w.Nodes {
		h.FlushTo(w.Others(h)...)
	}
}

// pushUrgent does what the flush loop of a node does, and returns the rows that have left without a flush.
func pushUrgent(h *Host) (rows int) {
	select {
	case <-h.Buckets.Flusher.UrgentRows():
	default:
		return 0
	}
	p, needsFlush := h.Peers.PublishUrgent(h.World.Now)
	if needsFlush {
		h.FlushTo(h.World.Others(h)...)
	}
	for _, page := range p.Pages {
		rows += len(page.Entries)
		for _, peer := range h.World.Others(h) {
			if !h.Push(peer, page) {
				h.World.T.Fatal("an urgent page leaves a gap")
			}
		}
	}
	return rows
}

func TestTheExcessOfConnectedNodesDoesNotGrowWithTime(t *testing.T) {
	const seconds, flushesPerSecond = 40, 10
	for _, nodes := range []int{2, 3, 5, 9} {
		w := NewWorld(t, nodes, PerHour(1))
		type client struct {
			capacity, pause, admitted int64 // the pause between bursts is in flushes
		}
		clients := map[string]*client{}
		for _, capacity := range []int64{1, 2, 4, 25} {
			for _, pause := range []int64{1, 7, 13, 30, 55} {
				p := refilling(capacity, 1)
				p.Name = string(rune('a' + len(clients)))
				w.Nodes[0].Limit(p)
				clients[p.Name] = &client{capacity: capacity, pause: pause}
			}
		}
		w.Settle()
		for flush := range int64(seconds * flushesPerSecond) {
			for agent, c := range clients {
				for _, h := range w.Nodes {
					for flush%c.pause == 0 && h.Take(agent, 1) { // all nodes hand out all they have at the same moment
						c.admitted++
					}
				}
			}
			w.Pass(time.Second / flushesPerSecond)
			flushAll(w)
		}
		for _, c := range clients {
			if bound := c.capacity * int64(seconds+nodes); c.admitted > bound {
				t.Errorf("%d nodes, %+v: the guarantee allows %d", nodes, *c, bound)
			}
		}
	}
}

func TestALoopGetsExactlyASmallLimit(t *testing.T) {
	for _, nodes := range []int{2, 3, 9} {
		for capacity := int64(1); capacity <= 9; capacity++ {
			inline := refilling(capacity, 60)
			w := NewWorld(t, nodes, inline)
			w.Nodes[0].Limit(ratelimit.Policy{Name: "budget", Limits: []ratelimit.LimitSpec{PerDay("day", ratelimit.Tokens, capacity)}})
			w.Settle()
			for _, q := range []ratelimit.Request{{Agent: "rate"}, {Agent: "budget"}, {Agent: "inline", Inline: inline.Limit()}} {
				q.Tenant = "default"
				q.Tokens = Token
				var admitted int64
				for call := range 30 {
					h := w.Nodes[call%nodes]
					var out bucket.Outcome
					if err := h.Buckets.Consume(w.Now, &q, &out); err != nil {
						t.Fatal(err)
					}
					if out.Decision.Allowed {
						admitted++
					}
					pushUrgent(h)
					w.Pass(time.Millisecond)
				}
				if admitted != capacity {
					t.Errorf("%d nodes admit %d calls of %s, want %d", nodes, admitted, q.Agent, capacity)
				}
			}
			w.Settle()
			w.SameEverywhere("rate", "budget")
		}
	}
}

func TestOnlyARowNearItsLimitLeavesWithoutAFlush(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	w.Settle()
	a, b := w.Nodes[0], w.Nodes[1]
	a.Take("far", 10)
	a.Take("near", 200)
	if rows := pushUrgent(a); rows != 1 || b.Consumed("near") == 0 {
		t.Errorf("%d rows have left, want the row of near", rows)
	}
	a.Put("key", "a register to which a row could belong")
	a.Take("near", 200)
	if rows := pushUrgent(a); rows != 0 || b.Consumed("near") != a.Consumed("near") {
		t.Errorf("%d rows have left before a register, want all in one flush", rows)
	}
}

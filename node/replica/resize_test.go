package replica

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/node/hold"
	"github.com/openclaw/clawd/ratelimit"
)

// A raised limit is there at once, at every node and also for buckets that are not in memory. However
// often it is lowered and raised, the cluster admits no more than the greatest limit.
func TestARaisedLimitCountsAtOnce(t *testing.T) {
	w := newWorld(t, 3, perHour(1))
	a, b := w.nodes[0], w.nodes[1]
	set := func(h *host, capacity int64) {
		t.Helper()
		p := perHour(capacity)
		p.Name = "bot"
		h.limit(p)
		w.settle()
	}
	admitted := 0
	takeAll := func() {
		for again := true; again; {
			again = false
			for _, h := range w.nodes {
				if h.take("bot", 1) {
					admitted++
					again = true
				}
				w.settle()
			}
		}
	}
	set(a, 10)
	takeAll()
	if admitted != 10 {
		t.Fatalf("%d admitted of 10", admitted)
	}
	set(b, 30)
	for _, h := range w.nodes {
		if got := h.level("bot"); got < 19*token || got > 20*token {
			t.Errorf("%s: level %d after the raise, want 20 tokens", h.id, got)
		}
	}
	takeAll()
	for i := range 4 {
		set(w.nodes[i%3], 5)
		takeAll()
		w.pass(time.Second)
		if i == 2 {
			a.crash()
		}
		set(w.nodes[(i+1)%3], 30)
		takeAll()
	}
	if admitted != 30 {
		t.Errorf("%d admitted, want the 30 of the greatest limit", admitted)
	}
	for _, h := range w.nodes {
		h.flush()
		h.crash() // the bucket is on disk only, and the limit changes
	}
	set(a, 50)
	for _, h := range w.nodes {
		if got := h.level("bot"); got < 19*token || got > 21*token {
			t.Errorf("%s, restarted: level %d after the raise, want 20 tokens", h.id, got)
		}
	}
}

// Nodes with the same rows show the same level, whether they received a debt and its correction separately or together.
func TestNodesAgreeOnALevelAtTheFloor(t *testing.T) {
	for name, terms := range map[string]ratelimit.Terms{"shadow": {Shadow: true}, "flag": {OnExhaustion: ratelimit.ExhaustionFlag}} {
		w := newWorld(t, 2, perHour(100))
		a, b := w.nodes[0], w.nodes[1]
		p := perHour(10)
		p.Name, p.Terms = "bot", terms
		a.limit(p)
		w.settle()
		if !a.take("bot", 70) {
			t.Fatalf("%s: denied", name)
		}
		out, err := a.OpenHold(w.now, &hold.Request{TTL: time.Hour, Request: Request{Tenant: "default", Agent: "bot", Tokens: 300 * token}})
		if err != nil || !out.Decision.Allowed {
			t.Fatal(name, err)
		}
		if _, _, err := a.SettleHold(w.now, &hold.Settlement{Tenant: "default", ID: out.Hold.ID, Used: 220 * token, Final: true}); err != nil {
			t.Fatal(err)
		}
		w.settle()
		if x, y := a.level("bot"), b.level("bot"); x != y || x != -10*token {
			t.Errorf("%s: levels %d and %d, want -10 tokens at both", name, x, y)
		}
	}
}

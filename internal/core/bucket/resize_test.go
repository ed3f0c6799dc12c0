package bucket_test

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

// A raised limit is there at once, at every node and also for buckets that are not in memory. However
// often it is lowered and raised, the cluster admits no more than the greatest limit.
func TestARaisedLimitCountsAtOnce(t *testing.T) {
	w := NewWorld(t, 3, PerHour(1))
	a, b := w.Nodes[0], w.Nodes[1]
	set := func(h *Host, capacity int64) {
		t.Helper()
		p := PerHour(capacity)
		p.Name = "bot"
		h.Limit(p)
		w.Settle()
	}
	admitted := 0
	takeAll := func() {
		for again := true; again; {
			again = false
			for _, h := range w.Nodes {
				if h.Take("bot", 1) {
					admitted++
					again = true
				}
				w.Settle()
			}
		}
	}
	set(a, 10)
	takeAll()
	if admitted != 10 {
		t.Fatalf("%d admitted of 10", admitted)
	}
	set(b, 30)
	for _, h := range w.Nodes {
		if got := h.Level("bot"); got < 19*Token || got > 20*Token {
			t.Errorf("%s: level %d after the raise, want 20 tokens", h.ID, got)
		}
	}
	takeAll()
	for i := range 4 {
		set(w.Nodes[i%3], 5)
		takeAll()
		w.Pass(time.Second)
		if i == 2 {
			a.Crash()
		}
		set(w.Nodes[(i+1)%3], 30)
		takeAll()
	}
	if admitted != 30 {
		t.Errorf("%d admitted, want the 30 of the greatest limit", admitted)
	}
	for _, h := range w.Nodes {
		h.Flush()
		h.Crash() // the bucket is on disk only, and the limit changes
	}
	set(a, 50)
	for _, h := range w.Nodes {
		if got := h.Level("bot"); got < 19*Token || got > 21*Token {
			t.Errorf("%s, restarted: level %d after the raise, want 20 tokens", h.ID, got)
		}
	}
}

// Nodes with the same rows show the same level, whether they received a debt and its correction separately or together.
func TestNodesAgreeOnALevelAtTheFloor(t *testing.T) {
	w := NewWorld(t, 2, PerHour(100))
	a, b := w.Nodes[0], w.Nodes[1]
	p := PerHour(10)
	p.Name, p.Terms = "bot", ratelimit.Terms{OnExhaustion: ratelimit.ExhaustionFlag}
	a.Limit(p)
	w.Settle()
	if !a.Take("bot", 70) {
		t.Fatal("denied")
	}
	out, err := a.Holds.Open(w.Now, &hold.Request{TTL: time.Hour, Request: ratelimit.Request{Tenant: "default", Agent: "bot", Tokens: 300 * Token}})
	if err != nil || !out.Decision.Allowed {
		t.Fatal(err)
	}
	if _, _, err := a.Holds.Settle(w.Now, &hold.Settlement{Tenant: "default", ID: out.Hold.ID, Used: 220 * Token, Final: true}); err != nil {
		t.Fatal(err)
	}
	w.Settle()
	if x, y := a.Level("bot"), b.Level("bot"); x != y || x != -10*Token {
		t.Errorf("levels %d and %d, want -10 tokens at both", x, y)
	}
}

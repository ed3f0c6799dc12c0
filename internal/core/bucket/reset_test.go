package bucket_test

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

// leftOf returns the remainder of an agent's only limit at a node, in internal units.
func leftOf(h *Host, agent, session string) int64 {
	h.World.T.Helper()
	d, err := h.Buckets.Standing(h.World.Now, &ratelimit.Request{Tenant: "default", Agent: agent, Session: session})
	if err != nil {
		h.World.T.Fatal(err)
	}
	if len(d.Limits) != 1 {
		h.World.T.Fatalf("%s has %d limits", agent, len(d.Limits))
	}
	return d.Limits[0].Left
}

func resetLimits(h *Host, agent string) {
	h.World.T.Helper()
	if _, err := h.Buckets.ResetLimits(h.World.Now, "default", agent); err != nil {
		h.World.T.Fatal(err)
	}
}

// A reset fills every kind of limit on all nodes, permanently, even if earlier consumption arrives late.
func TestAResetFillsEveryLimit(t *testing.T) {
	session := PerDay("ten", ratelimit.Tokens, 10)
	session.Scope = ratelimit.ScopeSession
	for name, c := range map[string]struct {
		limit  ratelimit.LimitSpec
		shared bool
	}{
		"refilling":         {PerMinute("ten", ratelimit.Tokens, 10), false},
		"tokens":            {PerDay("ten", ratelimit.Tokens, 10), false},
		"requests":          {PerDay("ten", ratelimit.Requests, 10), false},
		"money":             {PerDay("ten", ratelimit.Money, 10), false},
		"session":           {session, false},
		"shared":            {PerDay("ten", ratelimit.Tokens, 10), true},
		"shared, money":     {PerDay("ten", ratelimit.Money, 10), true},
		"shared, refilling": {PerMinute("ten", ratelimit.Tokens, 10), true},
	} {
		t.Run(name, func(t *testing.T) {
			w := NewWorld(t, 3, PerHour(100))
			a, b := w.Nodes[0], w.Nodes[1]
			if c.shared {
				a.Limit(ratelimit.Policy{Name: "team", Limits: []ratelimit.LimitSpec{c.limit}})
				a.Limit(ratelimit.Policy{Name: "bots", Match: "bot-*", Parent: "team"})
			} else {
				a.Limit(ratelimit.Policy{Name: "bots", Match: "bot-*", Limits: []ratelimit.LimitSpec{c.limit}})
			}
			w.Settle()
			one := c.limit.Unit.Scale()
			take := func(h *Host, agent string, n int64) bool {
				t.Helper()
				q := ratelimit.Request{Tenant: "default", Agent: agent, Session: "s"}
				switch c.limit.Unit {
				case ratelimit.Requests:
					q.Calls = n * one
				case ratelimit.Money:
					q.Money = n * one
				default:
					q.Tokens = n * one
				}
				var out bucket.Outcome
				if err := h.Buckets.Consume(w.Now, &q, &out); err != nil {
					t.Fatal(err)
				}
				return out.Decision.Allowed
			}
			other := "bot-1"
			if c.shared {
				other = "bot-2"
			}
			if !take(a, "bot-1", 6) {
				t.Fatal("denied at first")
			}
			w.Settle()
			if !take(b, other, 3) || !take(a, "bot-1", 4) || take(a, "bot-1", 1) {
				t.Fatal("the limit is not 10")
			}
			before := a.View("bot-1").Total
			resetLimits(a, "bot-1")
			if c.shared {
				if got := leftOf(a, "bot-1", "s"); got != 0 {
					t.Errorf("the reset of a member has given its team %d", got)
				}
				resetLimits(a, "team")
			}
			if got := leftOf(a, "bot-1", "s"); got != 10*one {
				t.Errorf("%d left after the reset, want %d", got, 10*one)
			}
			if after := a.View("bot-1").Total; after != before {
				t.Errorf("the reset changed the lifetime total from %v to %v", before, after)
			}
			w.Settle() // now the others learn of the reset, and a of what b has taken
			late := int64(0)
			if c.limit.Window == nil {
				late = 7 * one // consumption that the nodes had not exchanged yet is charged to a refilling bucket
			}
			for _, h := range w.Nodes {
				if got := leftOf(h, "bot-1", "s"); got < 10*one-late || got > 10*one {
					t.Errorf("%s: %d left after the reset, want %d", h.ID, got, 10*one)
				}
			}
			if !take(b, other, 4) {
				t.Error("denied after the reset")
			}
			w.Settle()
			for _, h := range w.Nodes {
				h.Crash()
				if got := leftOf(h, "bot-1", "s"); got < 6*one-late || got > 6*one {
					t.Errorf("%s, restarted: %d left, want %d", h.ID, got, 6*one)
				}
			}
			w.SameEverywhere("bot-1", "bot-2")
		})
	}
}

// Two resets of a team at once grant one more budget and not two.
func TestTwoResetsAtOnce(t *testing.T) {
	w := NewWorld(t, 2, PerHour(100))
	a, b := w.Nodes[0], w.Nodes[1]
	a.Limit(ratelimit.Policy{Name: "team", Limits: []ratelimit.LimitSpec{PerDay("ten", ratelimit.Tokens, 10)}})
	a.Limit(ratelimit.Policy{Name: "bots", Match: "bot-*", Parent: "team"})
	w.Settle()
	if !a.Take("bot-1", 10) {
		t.Fatal("denied at first")
	}
	w.Settle()
	resetLimits(a, "team")
	resetLimits(b, "team")
	w.Settle()
	for n := range 10 {
		if !w.Nodes[n%2].Take("bot-1", 1) {
			t.Fatalf("denied after %d", n)
		}
		w.Settle()
	}
	if a.Take("bot-1", 1) || b.Take("bot-2", 1) {
		t.Error("two resets granted more than one budget")
	}
	// One after the other, each grants a budget, however soon.
	for range 3 {
		resetLimits(a, "team")
		if !a.Take("bot-1", 10) || a.Take("bot-1", 1) {
			t.Error("a reset did not grant a budget")
		}
	}
}

// Consumption before a reset does not count in later periods, and a hold from before it refunds nothing to the new sum.
func TestAResetForgivesWhatWasBefore(t *testing.T) {
	w := NewWorld(t, 1, PerHour(100))
	a := w.Nodes[0]
	day := PerDay("ten", ratelimit.Tokens, 10)
	day.Rollover = ratelimit.WholeQuantity(5)
	a.Limit(ratelimit.Policy{Name: "bot", Limits: []ratelimit.LimitSpec{day}})
	if !a.Take("bot", 10) {
		t.Fatal("denied at first")
	}
	w.Pass(24 * time.Hour)
	if got := leftOf(a, "bot", ""); got != 10*Token {
		t.Errorf("%d left on the second day, want 10 tokens", got)
	}
	out, err := a.Holds.Open(w.Now, &hold.Request{TTL: time.Hour, Request: ratelimit.Request{Tenant: "default", Agent: "bot", Tokens: 8 * Token}})
	if err != nil || !out.Decision.Allowed {
		t.Fatal(err, out.Decision)
	}
	resetLimits(a, "bot")
	if got := leftOf(a, "bot", ""); got != 15*Token {
		t.Errorf("%d left after the reset, want the capacity and the rollover", got)
	}
	if _, _, err := a.Holds.Settle(w.Now, &hold.Settlement{Tenant: "default", ID: out.Hold.ID, Used: Token, Final: true}); err != nil {
		t.Fatal(err)
	}
	if got := leftOf(a, "bot", ""); got != 15*Token {
		t.Errorf("%d left after the settlement, want 15 tokens", got)
	}
	if !a.Take("bot", 9) {
		t.Fatal("denied after the reset")
	}
	w.Pass(24 * time.Hour)
	if got := leftOf(a, "bot", ""); got != 15*Token {
		t.Errorf("%d left on the third day, want 10 tokens and 5 of the second", got)
	}
}

// What a peer consumed before a reset is not taken from the full bucket, however late its row arrives.
func TestALateRowDoesNotUndoAReset(t *testing.T) {
	w := NewWorld(t, 2, PerHour(100))
	a, b := w.Nodes[0], w.Nodes[1]
	if !a.Take("bot", 20) || !b.Take("bot", 100) {
		t.Fatal("denied at first")
	}
	a.Flush()
	b.Flush() // the rows are written, and do not get through
	w.Pass(time.Second)
	resetLimits(a, "bot")
	w.Settle()
	for _, h := range w.Nodes {
		if got := h.Level("bot"); got != 100*Token {
			t.Errorf("%s: level %d after the reset, want 100 tokens", h.ID, got)
		}
	}
	w.SameEverywhere("bot")
}

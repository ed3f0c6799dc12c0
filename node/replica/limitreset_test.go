package replica

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/node/hold"
	"github.com/openclaw/clawd/ratelimit"
)

// leftOf returns the remainder of an agent's only limit at a node, in internal units.
func (h *host) leftOf(agent, session string) int64 {
	h.w.t.Helper()
	d, err := h.Standing(h.w.now, &Request{Tenant: "default", Agent: agent, Session: session})
	if err != nil {
		h.w.t.Fatal(err)
	}
	if len(d.Limits) != 1 {
		h.w.t.Fatalf("%s has %d limits", agent, len(d.Limits))
	}
	return d.Limits[0].Left
}

func (h *host) resetLimits(agent string) {
	h.w.t.Helper()
	if _, err := h.ResetLimits(h.w.now, "default", agent); err != nil {
		h.w.t.Fatal(err)
	}
}

// A reset fills every kind of limit on all nodes, permanently, even if earlier consumption arrives late.
func TestAResetFillsEveryLimit(t *testing.T) {
	session := perDay("ten", ratelimit.Tokens, 10)
	session.Scope = ratelimit.ScopeSession
	for name, c := range map[string]struct {
		limit  ratelimit.LimitSpec
		shared bool
	}{
		"refilling":         {perMinute("ten", ratelimit.Tokens, 10), false},
		"tokens":            {perDay("ten", ratelimit.Tokens, 10), false},
		"requests":          {perDay("ten", ratelimit.Requests, 10), false},
		"money":             {perDay("ten", ratelimit.Money, 10), false},
		"session":           {session, false},
		"shared":            {perDay("ten", ratelimit.Tokens, 10), true},
		"shared, money":     {perDay("ten", ratelimit.Money, 10), true},
		"shared, refilling": {perMinute("ten", ratelimit.Tokens, 10), true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 3, perHour(100))
			a, b := w.nodes[0], w.nodes[1]
			if c.shared {
				a.limit(ratelimit.Policy{Name: "team", Limits: []ratelimit.LimitSpec{c.limit}})
				a.limit(ratelimit.Policy{Name: "bots", Match: "bot-*", Parent: "team"})
			} else {
				a.limit(ratelimit.Policy{Name: "bots", Match: "bot-*", Limits: []ratelimit.LimitSpec{c.limit}})
			}
			w.settle()
			one := c.limit.Unit.Scale()
			take := func(h *host, agent string, n int64) bool {
				t.Helper()
				q := Request{Tenant: "default", Agent: agent, Session: "s"}
				switch c.limit.Unit {
				case ratelimit.Requests:
					q.Calls = n * one
				case ratelimit.Money:
					q.Money = n * one
				default:
					q.Tokens = n * one
				}
				var out Outcome
				if err := h.Consume(w.now, &q, &out); err != nil {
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
			w.settle()
			if !take(b, other, 3) || !take(a, "bot-1", 4) || take(a, "bot-1", 1) {
				t.Fatal("the limit is not 10")
			}
			before := a.view("bot-1").Total
			a.resetLimits("bot-1")
			if got := a.leftOf("bot-1", "s"); got != 10*one {
				t.Errorf("%d left after the reset, want %d", got, 10*one)
			}
			if after := a.view("bot-1").Total; after != before {
				t.Errorf("the reset changed the lifetime total from %v to %v", before, after)
			}
			w.settle() // now the others learn of the reset, and a of what b has taken
			late := int64(0)
			if c.limit.Window == nil {
				late = 7 * one // consumption that the nodes had not exchanged yet is charged to a refilling bucket
			}
			for _, h := range w.nodes {
				if got := h.leftOf("bot-1", "s"); got < 10*one-late || got > 10*one {
					t.Errorf("%s: %d left after the reset, want %d", h.id, got, 10*one)
				}
			}
			if !take(b, other, 4) {
				t.Error("denied after the reset")
			}
			w.settle()
			for _, h := range w.nodes {
				h.crash()
				if got := h.leftOf("bot-1", "s"); got < 6*one-late || got > 6*one {
					t.Errorf("%s, restarted: %d left, want %d", h.id, got, 6*one)
				}
			}
			w.sameEverywhere("bot-1", "bot-2")
		})
	}
}

// Two resets at once, of agents that share a budget, grant one more budget and not two.
func TestTwoResetsAtOnce(t *testing.T) {
	w := newWorld(t, 2, perHour(100))
	a, b := w.nodes[0], w.nodes[1]
	a.limit(ratelimit.Policy{Name: "team", Limits: []ratelimit.LimitSpec{perDay("ten", ratelimit.Tokens, 10)}})
	a.limit(ratelimit.Policy{Name: "bots", Match: "bot-*", Parent: "team"})
	w.settle()
	if !a.take("bot-1", 10) {
		t.Fatal("denied at first")
	}
	w.settle()
	a.resetLimits("bot-1")
	b.resetLimits("bot-2")
	w.settle()
	for n := range 10 {
		if !w.nodes[n%2].take("bot-1", 1) {
			t.Fatalf("denied after %d", n)
		}
		w.settle()
	}
	if a.take("bot-1", 1) || b.take("bot-2", 1) {
		t.Error("two resets granted more than one budget")
	}
	// One after the other, each grants a budget, however soon.
	for range 3 {
		a.resetLimits("bot-1")
		if !a.take("bot-1", 10) || a.take("bot-1", 1) {
			t.Error("a reset did not grant a budget")
		}
	}
}

// Consumption before a reset does not count in later periods, and a hold from before it refunds nothing to the new sum.
func TestAResetForgivesWhatWasBefore(t *testing.T) {
	w := newWorld(t, 1, perHour(100))
	a := w.nodes[0]
	day := perDay("ten", ratelimit.Tokens, 10)
	day.Rollover = ratelimit.WholeQuantity(5)
	a.limit(ratelimit.Policy{Name: "bot", Limits: []ratelimit.LimitSpec{day}})
	if !a.take("bot", 10) {
		t.Fatal("denied at first")
	}
	w.pass(24 * time.Hour)
	if got := a.leftOf("bot", ""); got != 10*token {
		t.Errorf("%d left on the second day, want 10 tokens", got)
	}
	out, err := a.OpenHold(w.now, &hold.Request{TTL: time.Hour, Request: Request{Tenant: "default", Agent: "bot", Tokens: 8 * token}})
	if err != nil || !out.Decision.Allowed {
		t.Fatal(err, out.Decision)
	}
	a.resetLimits("bot")
	if got := a.leftOf("bot", ""); got != 15*token {
		t.Errorf("%d left after the reset, want the capacity and the rollover", got)
	}
	if _, _, err := a.SettleHold(w.now, &hold.Settlement{Tenant: "default", ID: out.Hold.ID, Used: token, Final: true}); err != nil {
		t.Fatal(err)
	}
	if got := a.leftOf("bot", ""); got != 15*token {
		t.Errorf("%d left after the settlement, want 15 tokens", got)
	}
	if !a.take("bot", 9) {
		t.Fatal("denied after the reset")
	}
	w.pass(24 * time.Hour)
	if got := a.leftOf("bot", ""); got != 15*token {
		t.Errorf("%d left on the third day, want 10 tokens and 5 of the second", got)
	}
}

// What a peer consumed before a reset is not taken from the full bucket, however late its row arrives.
func TestALateRowDoesNotUndoAReset(t *testing.T) {
	w := newWorld(t, 2, perHour(100))
	a, b := w.nodes[0], w.nodes[1]
	if !a.take("bot", 20) || !b.take("bot", 100) {
		t.Fatal("denied at first")
	}
	a.flush()
	b.flush() // the rows are written, and do not get through
	w.pass(time.Second)
	a.resetLimits("bot")
	w.settle()
	for _, h := range w.nodes {
		if got := h.level("bot"); got != 100*token {
			t.Errorf("%s: level %d after the reset, want 100 tokens", h.id, got)
		}
	}
	w.sameEverywhere("bot")
}

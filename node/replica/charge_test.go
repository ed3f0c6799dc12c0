package replica

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// An event that consumes charges its tokens, requests and price to every limit, once in the cluster. An exhausted limit
// goes into debt.
func TestAnEventThatConsumes(t *testing.T) {
	w := newWorld(t, 2, perHour(100))
	a, b := w.nodes[0], w.nodes[1]
	family(a)
	a.price(rating.Price{Model: "gpt-*", Currency: "USD", OutputPerMillion: 10 * usd})
	w.pass(time.Second)
	w.settle()
	e := rating.Event{EventID: "e", Agent: "bot-1", Model: "gpt-4", Consume: true, OccurredAt: rating.UnixMS(w.now.Wall), Usage: rating.Usage{InputTokens: 100, OutputTokens: 300, Requests: 2}}
	for _, h := range []*host{a, b, a} { // b does not know of a
		h.bill(e)
		w.pass(time.Millisecond)
	}
	w.settle()
	for _, h := range w.nodes {
		d, err := h.Standing(w.now, &Request{Tenant: "default", Agent: "bot-1"})
		if err != nil {
			t.Fatal(err)
		}
		left := map[string]int64{}
		for i := range d.Limits {
			left[d.Limits[i].Rule.Label] = d.Limits[i].Left
		}
		refilled := func(n int64) int64 { return n / 1000 * 1000 / token }
		if got := left["acme/spend"]; got != 100*dollar-3_000_000 {
			t.Errorf("%s: %d of money left", h.id, got)
		}
		if got := refilled(left["bots/tokens"]); got < 200 || got > 250 {
			t.Errorf("%s: %d tokens left of the bot's", h.id, got)
		}
		if got := refilled(left["team/tokens"]); got < 600 || got > 650 {
			t.Errorf("%s: %d tokens left of the team's", h.id, got)
		}
		if got := refilled(left["bots/requests"]); got != 3 {
			t.Errorf("%s: %d requests left", h.id, got)
		}
	}
}

// An event that only bills charges no limit.
func TestAnEventThatOnlyBills(t *testing.T) {
	w := newWorld(t, 1, perHour(100))
	a := w.nodes[0]
	a.bill(w.event("e"))
	d, err := a.Standing(w.now, &Request{Tenant: "default", Agent: "bot"})
	if err != nil || d.Remaining != 100*token || d.Capacity != 100*token || len(d.Limits) > 0 {
		t.Errorf("%+v %v", d, err)
	}
}

// Sessions are charged where the event names one, and left out where it does not.
func TestAnEventOfASession(t *testing.T) {
	w := newWorld(t, 1, perHour(100))
	a := w.nodes[0]
	each := perMinute("each", ratelimit.Tokens, 10)
	each.Scope = ratelimit.ScopeSession
	a.limit(ratelimit.Policy{Name: "bot", Limits: []ratelimit.LimitSpec{each}})
	e := w.event("e")
	e.Usage, e.Consume, e.Session = rating.Usage{OutputTokens: 7, Requests: 1}, true, "s"
	a.bill(e)
	if again := a.bill(e); !again.Duplicate {
		t.Error("a session makes it another event")
	}
	for session, want := range map[string]int{"s": 1, "": 0} {
		d, err := a.Standing(w.now, &Request{Tenant: "default", Agent: "bot", Session: session})
		if err != nil || len(d.Limits) != want || want == 1 && d.Limits[0].Left != 3*token {
			t.Errorf("%q: %+v %v", session, d, err)
		}
	}
}

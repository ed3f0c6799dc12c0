package replica

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/node/hold"
	"github.com/openclaw/clawd/ratelimit"
)

func weightedPolicy(capacity int64) ratelimit.Policy {
	l := perDay("weighted", ratelimit.Tokens, capacity)
	l.Weights = ratelimit.Weights{Cached: new(ratelimit.Whole(1) / 10), Output: new(ratelimit.Whole(5))}
	return ratelimit.Policy{Name: "bot", Limits: []ratelimit.LimitSpec{l}}
}

func classed(input, cached, output int64) Request {
	return Request{
		Tenant: "default", Agent: "bot", Tokens: (input + output) * token,
		Classes: ratelimit.Classes{Input: input * token, Cached: cached * token, Output: output * token},
	}
}

func (h *host) settleClasses(id hold.ID, used Request) {
	h.w.t.Helper()
	if _, _, err := h.SettleHold(h.w.now, &hold.Settlement{Tenant: "default", ID: id, Used: used.Tokens, Classes: used.Classes, Final: true}); err != nil {
		h.w.t.Fatal(err)
	}
}

// Nodes that do not know of each other settle or cancel one hold, and crash. The classes of the greatest settlement count, once.
func TestWeightedHoldsCountOnce(t *testing.T) {
	const capacity = 1_000_000
	w := newWorld(t, 3, perHour(100))
	w.nodes[0].limit(weightedPolicy(capacity))
	w.settle()
	random, want := seeded(1), int64(capacity*token)
	for round := range 30 {
		out, err := w.nodes[round%3].OpenHold(w.now, &hold.Request{TTL: time.Hour, Request: classed(100, 50, 100)})
		if err != nil {
			t.Fatal(err)
		}
		w.settle()
		var most, cost int64
		for i, h := range w.nodes {
			if random.IntN(2) == 0 {
				if _, _, err := h.CancelHold(w.now, "default", out.Hold.ID); err != nil {
					t.Fatal(err)
				}
				continue
			}
			input, output := 3*random.Int64N(60), 3*random.Int64N(60)+int64(i) // no two totals are equal
			cached := random.Int64N(input + 1)
			h.settleClasses(out.Hold.ID, classed(input, cached, output))
			if input+output > most {
				most, cost = input+output, (input-cached+5*output)*token+cached*token/10
			}
		}
		if round%10 == 0 {
			w.nodes[1].flush()
			w.nodes[1].crash()
		}
		w.pass(time.Second)
		w.agree()
		want -= cost
		for _, h := range w.nodes {
			if got := h.view("bot").Decision.Remaining; got != want {
				t.Fatalf("round %d: n%d has %d left, want %d", round, h.id, got, want)
			}
		}
	}
}

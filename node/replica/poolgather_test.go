package replica

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/node/hold"
	"github.com/openclaw/clawd/node/refill"
	"github.com/openclaw/clawd/ratelimit"
)

// transferring is a world of three nodes, each with 100 tokens of a pool's queue of 300.
func transferring(t *testing.T) (*world, *host) {
	w := planned(t, 3, 1500)
	for _, h := range w.nodes {
		h.EnablePoolTransfers()
	}
	w.pass(time.Second)
	w.tick()
	w.pass(time.Second)
	return w, w.nodes[0]
}

// runTransfers answers the questions that the pools of a node have.
func (h *host) runTransfers() {
	for _, g := range h.Gathers() {
		h.CollectPool(g, func() Instant { return h.w.now }, func(list []refill.Question) {
			for i := range list {
				for _, o := range h.w.nodes {
					if uint64(o.id) == list[i].Node {
						list[i].Answer = new(o.GivePoolTokens(h.w.now, g.Pool.Tenant(), g.Pool.Name(), list[i].Ask))
					}
				}
			}
		})
	}
}

func poolRequest(agent string, tokens int64) Request {
	return Request{Tenant: "default", Agent: "bot:" + agent, Tokens: tokens * token}
}

func (h *host) tryPool(q *Request) (out Outcome) {
	h.w.t.Helper()
	if err := h.Consume(h.w.now, q, &out); err != nil {
		h.w.t.Fatal(err)
	}
	return out
}

func TestCallsWaitForPoolTokensOfOtherNodes(t *testing.T) {
	single, held := poolRequest("a", 150), hold.Request{Request: poolRequest("a", 150), TTL: time.Minute}
	batch := []Request{poolRequest("a", 50), poolRequest("b", 60), poolRequest("c", 40)}
	for name, call := range map[string]func(h *host) (allowed, again bool, err error){
		"consume": func(h *host) (bool, bool, error) {
			out := h.tryPool(&single)
			return out.Decision.Allowed, out.Again, nil
		},
		"hold": func(h *host) (bool, bool, error) {
			out, err := h.OpenHold(h.w.now, &held)
			return out.Decision.Allowed, out.Again, err
		},
		"atomic batch": func(h *host) (bool, bool, error) {
			out, _, err := h.ConsumeBatch(h.w.now, batch, true, make([]Outcome, len(batch)))
			return out.Allowed, out.Again, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, h := transferring(t)
			h.take("bot:first", 10) // a full bucket admits any request
			for range 2 {           // the second call comes before the answers
				if _, again, err := call(h); !again || err != nil {
					t.Fatalf("the call does not wait: %v", err)
				}
			}
			h.runTransfers()
			if allowed, again, err := call(h); !allowed || again || err != nil {
				t.Fatalf("after the transfer: allowed %v, again %v, %v", allowed, again, err)
			}
			if got := h.plan.Pool("default", "gpu").View(w.now.Mono).Totals; got.Offered != 160 || got.Admitted != 160 || got.Avoidable+got.Unavoidable > 0 {
				t.Errorf("totals %+v, want 160 tokens offered and admitted", got)
			}
			h.take("bot:first", 25)
			_, _, _ = call(h)
			h.runTransfers()
			if allowed, again, err := call(h); allowed || again || err != nil {
				t.Errorf("beyond the pool: allowed %v, again %v, %v", allowed, again, err)
			}
		})
	}
}

// Tokens that were fetched for a request are lost if the agent's own bucket then denies it.
func TestAnAgentWaitsForNoMoreThanItsBucketHolds(t *testing.T) {
	w, h := transferring(t)
	p := ratelimit.Policy{Name: "small", Match: "bot:small", Capacity: 50, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(1), Pool: "gpu"}
	if _, _, _, err := h.PutPolicy(w.now, "default", p, nil); err != nil {
		t.Fatal(err)
	}
	h.take("bot:first", 100)
	for i := range 4 {
		if out := h.tryPool(new(poolRequest("small", 20))); out.Again != (i < 2) {
			t.Errorf("request %d waits: %v", i, out.Again)
		}
	}
}

// Such a batch is undone as a whole when one request waits, and would draw from the pool again.
func TestABatchWithAKeyDoesNotWaitForAPool(t *testing.T) {
	w, h := transferring(t)
	qs, outs := []Request{poolRequest("a", 70), poolRequest("b", 70)}, make([]Outcome, 2)
	once := &Once{Tenant: "default", Key: "k", Answer: func([]Outcome, *BatchOutcome) []byte { return []byte("answer") }}
	b, _, _, err := h.ConsumeOnce(w.now, qs, false, once, outs)
	if err != nil || b.Again || !outs[0].Decision.Allowed || outs[1].Decision.Allowed {
		t.Errorf("%+v, %v", b, err)
	}
}

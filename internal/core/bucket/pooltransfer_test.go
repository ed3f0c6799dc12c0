package bucket_test

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

// transferring is a world of three nodes, each with 100 tokens of a pool's queue of 300.
func transferring(t *testing.T) (*World, *Host) {
	w := planned(t, 3, 1500)
	for _, h := range w.Nodes {
		h.Buckets.EnablePoolTransfers()
	}
	w.Pass(time.Second)
	tick(w)
	w.Pass(time.Second)
	return w, w.Nodes[0]
}

// runTransfers answers the questions that the pools of a node have.
func runTransfers(h *Host) {
	for _, g := range h.Buckets.Requests.PoolTransfers() {
		h.Buckets.Requests.CollectPool(g, func() crdt.Instant { return h.World.Now }, func(list []refill.Question) {
			for i := range list {
				for _, o := range h.World.Nodes {
					if uint64(o.ID) == list[i].Node {
						list[i].Answer = new(o.Buckets.GivePoolTokens(h.World.Now, g.Tenant(), g.Name(), list[i].Ask))
					}
				}
			}
		})
	}
}

func poolRequest(agent string, tokens int64) ratelimit.Request {
	return ratelimit.Request{Tenant: "default", Agent: "bot:" + agent, Tokens: tokens * Token}
}

func tryPool(h *Host, q *ratelimit.Request) (out bucket.Outcome) {
	h.World.T.Helper()
	if err := h.Buckets.Consume(h.World.Now, q, &out); err != nil {
		h.World.T.Fatal(err)
	}
	return out
}

func TestCallsWaitForPoolTokensOfOtherNodes(t *testing.T) {
	single, held := poolRequest("a", 150), hold.Request{Request: poolRequest("a", 150), TTL: time.Minute}
	batch := []ratelimit.Request{poolRequest("a", 50), poolRequest("b", 60), poolRequest("c", 40)}
	for name, call := range map[string]func(h *Host) (allowed, again bool, err error){
		"consume": func(h *Host) (bool, bool, error) {
			out := tryPool(h, &single)
			return out.Decision.Allowed, out.Again, nil
		},
		"hold": func(h *Host) (bool, bool, error) {
			out, err := h.Holds.Open(h.World.Now, &held)
			return out.Decision.Allowed, out.Again, err
		},
		"atomic batch": func(h *Host) (bool, bool, error) {
			out, err := h.Buckets.ConsumeBatch(h.World.Now, batch, true, nil, make([]bucket.Outcome, len(batch)))
			return out.Allowed, out.Again, err
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, h := transferring(t)
			h.Take("bot:first", 10) // a full bucket admits any request
			for range 2 {           // the second call comes before the answers
				if _, again, err := call(h); !again || err != nil {
					t.Fatalf("the call does not wait: %v", err)
				}
			}
			runTransfers(h)
			if allowed, again, err := call(h); !allowed || again || err != nil {
				t.Fatalf("after the transfer: allowed %v, again %v, %v", allowed, again, err)
			}
			if got := h.Plan.Pool("default", "gpu").View(w.Now.Mono).Totals; got.Offered != 160 || got.Admitted != 160 || got.Avoidable+got.Unavoidable > 0 {
				t.Errorf("totals %+v, want 160 tokens offered and admitted", got)
			}
			h.Take("bot:first", 25)
			_, _, _ = call(h)
			runTransfers(h)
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
	if _, _, _, err := h.Config.PutPolicy(w.Now, "default", p, nil); err != nil {
		t.Fatal(err)
	}
	h.Take("bot:first", 100)
	for i := range 4 {
		if out := tryPool(h, new(poolRequest("small", 20))); out.Again != (i < 2) {
			t.Errorf("request %d waits: %v", i, out.Again)
		}
	}
}

// Such a batch is undone as a whole when one request waits, and would draw from the pool again.
func TestABatchWithAKeyDoesNotWaitForAPool(t *testing.T) {
	w, h := transferring(t)
	qs, outs := []ratelimit.Request{poolRequest("a", 70), poolRequest("b", 70)}, make([]bucket.Outcome, 2)
	once := &replica.Once{Tenant: "default", Key: "k", Answer: func([]bucket.Outcome, *bucket.BatchOutcome) []byte { return []byte("answer") }}
	b, err := h.Calls.Consume(w.Now, qs, false, once, outs)
	if err != nil || b.Again || !outs[0].Decision.Allowed || outs[1].Decision.Allowed {
		t.Errorf("%+v, %v", b, err)
	}
}

package node

import (
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/virtual"
)

// budgeted is peered with a budget that does not refill within a test.
func budgeted(t *testing.T, name string, join ...*Node) Options {
	o := peered(t, name, join...)
	o.DefaultPolicy = ratelimit.Policy{Capacity: 500, RefillRate: 1, IntervalSeconds: ratelimit.Whole(1_000_000)}
	return o
}

func budgetedTrio(t *testing.T) []*Node {
	t.Helper()
	a := open(t, budgeted(t, "a"))
	nodes := []*Node{a, open(t, budgeted(t, "b", a)), open(t, budgeted(t, "c", a))}
	waitReady(t, nodes...)
	meet(t, nodes...)
	return nodes
}

func openHold(t *testing.T, n *Node, body any) wire.HoldGranted {
	t.Helper()
	status, out := call[wire.HoldGranted](t, "POST", n.HTTPAddr(), "/v1/agents/bot/reservations", body)
	if status != http.StatusCreated {
		t.Fatalf("hold %v: %d %+v", body, status, out)
	}
	return out
}

func settleAt(t *testing.T, n *Node, id string, body any) (int, wire.SettleResponse) {
	t.Helper()
	return call[wire.SettleResponse](t, "POST", n.HTTPAddr(), "/v1/reservations/"+id+"/settle", body)
}

// settledAt is like settleAt, for a hold that may not have arrived yet: a node waits for it only briefly, and then asks
// for a retry.
func settledAt(t *testing.T, n *Node, id string, body any) (status int, out wire.SettleResponse) {
	t.Helper()
	eventually(t, n.Name()+" knows the hold", func() bool {
		status, out = settleAt(t, n, id, body)
		return status != http.StatusServiceUnavailable
	})
	return status, out
}

// netOf is what the agent has consumed by what a node knows.
func netOf(t *testing.T, n *Node) int64 {
	t.Helper()
	_, v := call[wire.Agent](t, "GET", n.HTTPAddr(), "/v1/agents/bot", nil)
	return int64(v.Consumed) - int64(v.Refunded)
}

// fiftieth is a hold of a fiftieth of its agent's budget: of 500 tokens, or of 5.00.
type fiftieth struct {
	agent string
	body  map[string]any
	peek  string // whether one more would be granted
}

var fiftieths = map[string]fiftieth{
	"tokens": {"bot", map[string]any{"tokens": 10}, "tokens=10"},
	"money":  {"buyer", map[string]any{"amounts": map[string]any{"money": "0.10"}}, "money=0.10"},
}

// giveBuyer gives the buyer its budget and waits until all nodes know.
func giveBuyer(t *testing.T, nodes ...*Node) {
	t.Helper()
	policy := map[string]any{"limits": []any{map[string]any{"name": "spend", "unit": "money", "capacity": "5.00", "refill_rate": "0.000000001", "interval_seconds": 1_000_000}}}
	if status, p := call[wire.Problem](t, "PUT", nodes[0].HTTPAddr(), "/v1/policies/buyer", policy); status != http.StatusOK && status != http.StatusCreated {
		t.Fatalf("the buyer's policy: %d %+v", status, p)
	}
	for _, n := range nodes {
		eventually(t, n.Name()+" knows the buyer's budget", func() bool {
			status, _ := call[wire.Policy](t, "GET", n.HTTPAddr(), "/v1/policies/buyer", nil)
			return status == http.StatusOK
		})
	}
}

// open counts the open holds that a node knows.
func (f fiftieth) open(t *testing.T, n *Node) int64 {
	t.Helper()
	_, list := call[wire.HoldList](t, "GET", n.HTTPAddr(), "/v1/agents/"+f.agent+"/reservations?limit=1000", nil)
	return int64(len(list.Holds))
}

// storm requests a number of these holds at once and counts the granted ones.
func (f fiftieth) storm(t *testing.T, times int, nodes ...*Node) (granted int64) {
	t.Helper()
	var wg sync.WaitGroup
	var count atomic.Int64
	var odd atomic.Int64
	for i := range times {
		wg.Go(func() {
			status, _ := call[wire.HoldGranted](t, "POST", nodes[i%len(nodes)].HTTPAddr(), "/v1/agents/"+f.agent+"/reservations", f.body)
			switch status {
			case http.StatusCreated:
				count.Add(1)
			case http.StatusTooManyRequests:
			default:
				odd.Add(1)
			}
		})
	}
	wg.Wait()
	if odd.Load() > 0 {
		t.Errorf("%d answers were neither a grant nor a denial", odd.Load())
	}
	return count.Load()
}

// A thousand holds of a fiftieth of the budget at once: one node grants fifty.
func TestAThousandHoldsAtOneNode(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := open(t, budgeted(t, "a"))
		waitReady(t, n)
		giveBuyer(t, n)
		for of, f := range fiftieths {
			if got := f.storm(t, 1000, n); got != 50 || f.open(t, n) != 50 {
				t.Errorf("%s: %d were granted, %d are open", of, got, f.open(t, n))
			}
		}
		if got := netOf(t, n); got != 500 {
			t.Errorf("%d tokens are consumed", got)
		}
	})
}

// Three nodes grant at least fifty in total and at most fifty each, before they know of each other's holds. After that,
// they grant no more.
func TestAThousandHoldsAtThreeNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := budgetedTrio(t)
		giveBuyer(t, nodes...)
		for of, f := range fiftieths {
			got := f.storm(t, 999, nodes...)
			if got < 50 || got > 150 {
				t.Errorf("%s: %d were granted", of, got)
			}
			for _, n := range nodes {
				eventually(t, n.Name()+" knows of all holds", func() bool {
					_, a := call[wire.Agent](t, "GET", n.HTTPAddr(), "/v1/agents/"+f.agent+"?"+f.peek, nil)
					return f.open(t, n) == got && a.WouldAllow != nil && !*a.WouldAllow
				})
			}
			if more := f.storm(t, 30, nodes...); more != 0 {
				t.Errorf("%s: %d more were granted", of, more)
			}
		}
	})
}

// A hold can be settled at any node, at once, and after its opener has died.
func TestHoldsAreSettledAnywhere(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := budgetedTrio(t)
		a, b, c := nodes[0], nodes[1], nodes[2]
		first := openHold(t, a, map[string]any{"tokens": 100})
		if status, got := settledAt(t, b, first.ID, map[string]any{"tokens": 30}); status != http.StatusOK || got.Returned != 70 {
			t.Errorf("at once, at a peer: %d %+v", status, got)
		}
		if status, got := settledAt(t, c, first.ID, map[string]any{"tokens": 30}); status != http.StatusOK || got.Charged != 30 {
			t.Errorf("the same at another: %d %+v", status, got)
		}
		eventually(t, "the sum is that of one settlement", func() bool { return netOf(t, a) == 30 && netOf(t, c) == 30 })
		if status, _ := settledAt(t, a, first.ID, map[string]any{"tokens": 31}); status != http.StatusConflict {
			t.Errorf("another amount: %d", status)
		}
		orphan := openHold(t, a, map[string]any{"tokens": 100})
		eventually(t, "b knows the hold", func() bool {
			status, _ := call[wire.Hold](t, "GET", b.HTTPAddr(), "/v1/reservations/"+orphan.ID, nil)
			return status == http.StatusOK
		})
		closeNode(t, a)
		if status, got := settledAt(t, b, orphan.ID, map[string]any{"tokens": 1}); status != http.StatusOK || got.Returned != 99 {
			t.Errorf("after the issuer died: %d %+v", status, got)
		}
		eventually(t, "c has the sum", func() bool { return netOf(t, c) == 31 })
	})
}

// Holds outlast a restart.
func TestHoldsOutlastARestart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := budgeted(t, "a")
		n := open(t, o)
		waitReady(t, n)
		h := openHold(t, n, map[string]any{"tokens": 100})
		closeNode(t, n)
		n = open(t, o)
		waitReady(t, n)
		_, list := call[wire.HoldList](t, "GET", n.HTTPAddr(), "/v1/agents/bot/reservations", nil)
		if len(list.Holds) != 1 || list.Holds[0].ID != h.ID || list.Holds[0].ExpiresAt != h.ExpiresAt {
			t.Fatalf("%+v", list)
		}
		if status, got := settleAt(t, n, h.ID, map[string]any{"tokens": 1}); status != http.StatusOK || got.Charged != 1 || netOf(t, n) != 1 {
			t.Errorf("%d %+v", status, got)
		}
	})
}

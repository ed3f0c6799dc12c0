package bucket_test

import (
	"encoding/json"
	"errors"
	"math"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

// planned is a world whose nodes share a pool with a given rate.
func planned(t *testing.T, n int, capacity int64) *World {
	w := NewWorldOf(t, n, PerHour(1000), true)
	h := w.Nodes[0]
	tick(w)
	delay := int64(200)
	pool := ratelimit.Pool{Name: "gpu", CapacityPerSecond: ratelimit.Whole(capacity), MaxQueueDelayMS: &delay}
	if _, created, _, err := h.Config.PutPool(w.Now, "default", pool, nil); err != nil || !created {
		t.Fatal(created, err)
	}
	begin, _ := h.Plan.Begin("default", "gpu")
	if _, err := h.Config.PublishRefill(w.Now, begin); err != nil {
		t.Fatal(err)
	}
	p := ratelimit.Policy{
		Name: "bots", Match: "bot:*", Capacity: 1000, RefillRate: ratelimit.Whole(10), IntervalSeconds: ratelimit.Whole(1), Pool: "gpu",
	}
	if _, _, _, err := h.Config.PutPolicy(w.Now, "default", p, nil); err != nil {
		t.Fatal(err)
	}
	exchange(w)
	for _, h := range w.Nodes { // all have heard of the pool
		publish(w, h, h.Plan.Announce())
	}
	exchange(w)
	return w
}

func publish(w *World, h *Host, writes []refill.Write) {
	w.T.Helper()
	for _, x := range writes {
		if _, err := h.Config.PublishRefill(w.Now, x); err != nil {
			w.T.Fatal(err)
		}
	}
}

func exchange(w *World) {
	for _, h := range w.Nodes {
		h.FlushTo(w.Others(h)...)
	}
}

// tick makes all nodes plan and push their statements.
func tick(w *World) {
	w.T.Helper()
	for _, h := range w.Nodes {
		h.Plan.SetMembers(w.Now.Mono, h.Peers.RefillMembers(w.Now))
		publish(w, h, h.Plan.Tick(w.Now.Mono))
	}
	exchange(w)
}

// load sends requests evenly over some seconds, at a given rate per node, and returns the tokens granted at each.
func load(w *World, seconds int, perSecond map[int]int, agent string) map[int]int {
	got := make(map[int]int)
	const ticks = 20
	for range seconds {
		for i := range ticks {
			w.Pass(time.Second / ticks)
			for node, rate := range perSecond {
				for range (i+1)*rate/ticks - i*rate/ticks {
					if w.Nodes[node].Take(agent, 1) {
						got[node]++
					}
				}
			}
		}
		tick(w)
	}
	return got
}

func parts(w *World) (sum float64, each []float64) {
	for _, h := range w.Nodes {
		p := h.Plan.Pool("default", "gpu").View(w.Now.Mono).Part
		sum += p
		each = append(each, p)
	}
	return sum, each
}

// A pool's capacity moves to the node that needs it, and the sum never exceeds it. Consumption counts as usual, and a
// restart loses no grant.
func TestPoolAcrossNodes(t *testing.T) {
	w := planned(t, 3, 300)
	if sum, each := parts(w); sum > 300 || each[1] < 99 || each[1] > 101 {
		t.Fatalf("at the beginning the parts are %v", each)
	}
	load(w, 5, map[int]int{0: 250, 1: 10}, "bot:a")
	got := load(w, 10, map[int]int{0: 250, 1: 10}, "bot:a")
	if sum, each := parts(w); sum > 300 || each[0] < 240 {
		t.Errorf("one node has nearly all of the demand, and the parts are %v", each)
	}
	if got[0] < 2400 || got[1] < 95 {
		t.Errorf("given %v of 2500 and 100", got)
	}
	w.Settle()
	w.SameEverywhere("bot:a")
	before := w.Nodes[0].Plan.Pool("default", "gpu").View(w.Now.Mono).Share
	for _, h := range w.Nodes {
		h.Crash()
		h.Plan.SetMembers(w.Now.Mono, h.Peers.RefillMembers(w.Now))
	}
	sum, each := parts(w)
	after := w.Nodes[0].Plan.Pool("default", "gpu").View(w.Now.Mono).Share
	if sum > 300 || after < before-0.01 {
		t.Errorf("after a restart of all the parts are %v, the first held %.3f before", each, before)
	}
}

// The share of a forgotten node is divided again once all others know of that.
func TestForgottenNodeLeavesItsPart(t *testing.T) {
	w := planned(t, 3, 300)
	load(w, 2, map[int]int{0: 10}, "bot:a")
	lost := w.Nodes[2]
	w.Nodes = w.Nodes[:2]
	for _, h := range w.Nodes {
		h.SeePeers()
	}
	w.Pass(11 * time.Second)
	if _, err := w.Nodes[0].Peers.Forget(w.Now, lost.ID); err != nil {
		t.Fatal(err)
	}
	for range 6 {
		w.Pass(time.Second)
		tick(w)
		if sum, each := parts(w); sum > 300 {
			t.Fatalf("the parts are %v", each)
		}
	}
	if sum, each := parts(w); sum < 299 {
		t.Errorf("the part of the lost one is not used: %v", each)
	}
}

func TestPoolsAreRegisters(t *testing.T) {
	w := planned(t, 2, 100)
	a, b := w.Nodes[0], w.Nodes[1]
	if p, _, err := b.Config.Pool("default", "gpu"); err != nil || p.CapacityPerSecond != ratelimit.Whole(100) {
		t.Fatalf("at the peer: %+v, %v", p, err)
	}
	if _, _, err := b.Config.Pool("other", "gpu"); !errors.Is(err, errkind.NotFound) {
		t.Errorf("another tenant sees it: %v", err)
	}
	if v := b.View("bot:x").Buckets[0]; v.Decision.Window != 10*time.Second {
		t.Errorf("the bucket of an agent of the pool fills in %v, want the burst over the pool's capacity", v.Decision.Window)
	}
	if _, err := a.Config.DeletePool(w.Now, "default", "gpu", nil); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Config.DeletePool(w.Now, "default", "gpu", nil); !errors.Is(err, errkind.NotFound) {
		t.Errorf("second deletion: %v", err)
	}
	exchange(w)
	if v := b.View("bot:x").Buckets[0]; v.Decision.Window != 100*time.Second {
		t.Errorf("without the pool the policy's own rate counts, and the bucket fills in %v", v.Decision.Window)
	}
	if l := a.Config.Pools("default", "", "", 10); len(l) != 0 {
		t.Errorf("listed: %v", l)
	}
}

// An explanation predicts the decision of a call, including the pool.
func TestExplanationKnowsThePool(t *testing.T) {
	w := planned(t, 1, 100)
	h := w.Nodes[0]
	several := ratelimit.Policy{
		Name: "several", Match: "many:*", Capacity: 1000, RefillRate: ratelimit.Whole(10), IntervalSeconds: ratelimit.Whole(1), Pool: "gpu",
		Limits: []ratelimit.LimitSpec{{Name: "calls", Unit: ratelimit.Requests, Capacity: ratelimit.WholeQuantity(1000), RefillRate: ratelimit.WholeQuantity(1000), IntervalSeconds: ratelimit.Whole(1)}},
	}
	if _, _, _, err := h.Config.PutPolicy(w.Now, "default", several, nil); err != nil {
		t.Fatal(err)
	}
	for _, agent := range []string{"bot:a", "many:a"} {
		w.Pass(time.Second)
		tick(w)
		for range 100 {
			q := ratelimit.Request{Tenant: "default", Agent: agent, Tokens: Token, Calls: 1}
			v, err := h.Explain(w.Now, &q)
			if err != nil {
				t.Fatal(err)
			}
			level, _ := v.Standing()
			if got := h.Take(agent, 1); got != v.WouldAllow {
				t.Fatalf("%s: %v was expected of a call, which was answered %v", agent, v.WouldAllow, got)
			}
			if !v.WouldAllow {
				if v.RetryAfter <= 0 || v.RetryAfter > time.Second {
					t.Errorf("%s: to be had in %v", agent, v.RetryAfter)
				}
				if agent == "bot:a" && level >= Token {
					t.Errorf("%s is refused a token, and has %d", agent, level/Token)
				}
				break
			}
		}
		if h.Take(agent, 1) {
			t.Errorf("%s: the pool was never empty", agent)
		}
	}
}

// An atomic batch draws on a pool as a whole or not at all.
func TestAtomicBatchOverPools(t *testing.T) {
	w := planned(t, 1, 100)
	h := w.Nodes[0]
	w.Pass(time.Second)
	tick(w)
	ask := func(a, b int64) (bucket.BatchOutcome, []bucket.Outcome) {
		qs := []ratelimit.Request{{Tenant: "default", Agent: "bot:a", Tokens: a * Token}, {Tenant: "default", Agent: "bot:b", Tokens: b * Token}}
		outs := make([]bucket.Outcome, 2)
		out, err := h.Buckets.ConsumeBatch(w.Now, qs, true, nil, outs)
		if err != nil {
			t.Fatal(err)
		}
		return out, outs
	}
	level := func() float64 { return h.Plan.Pool("default", "gpu").View(w.Now.Mono).Level }
	before := level()
	out, outs := ask(10, 15)
	if out.Allowed || out.Binding != 1 || outs[1].Decision.RetryAfter <= 0 || outs[0].Decision.Allowed {
		t.Errorf("25 of %v tokens: %+v, %+v", before, out, outs)
	}
	if math.Abs(level()-before) > 1e-6 || h.Consumed("bot:a") != 0 {
		t.Errorf("a refused batch drew on the pool: %v of %v left", level(), before)
	}
	if out, _ := ask(5, 5); !out.Allowed || math.Abs(before-level()-10) > 1e-6 {
		t.Errorf("10 of %v tokens: %+v, %v left", before, out, level())
	}
}

// BenchmarkRefillCost measures a decision by the kind of its policy, in one interleaved run with more agents than fit
// into the CPU caches: static in a node without a planner (the baseline), static in a node with one, adaptive, and with
// a pool. It reports CPU time as a ratio to the baseline and as the difference, for comparison with a whole call.
func BenchmarkRefillCost(b *testing.B) {
	type lane struct {
		name   string
		agents []string
		r      *replica.Replica
		spent  time.Duration
	}
	w := NewWorldOf(&testing.T{}, 1, PerHour(1_000_000_000), true)
	plain := NewWorldOf(&testing.T{}, 1, PerHour(1_000_000_000), false).Nodes[0].Replica
	h := w.Nodes[0]
	tick(w)
	_, _, _, _ = h.Config.PutPool(w.Now, "default", ratelimit.Pool{Name: "gpu", CapacityPerSecond: ratelimit.Whole(1_000_000_000)}, nil)
	begin, _ := h.Plan.Begin("default", "gpu")
	_, _ = h.Config.PublishRefill(w.Now, begin)
	big := PerHour(1_000_000_000)
	big.Name, big.Match, big.Pool = "pooled", "pool:*", "gpu"
	_, _, _, _ = h.Config.PutPolicy(w.Now, "default", big, nil)
	big.Name, big.Match, big.Pool, big.MaxRate = "moving", "move:*", "", ratelimit.Whole(1_000_000)
	_, _, _, _ = h.Config.PutPolicy(w.Now, "default", big, nil)
	lanes := []*lane{
		{name: "baseline", agents: AgentNamesFor("agent:", 10_000), r: plain},
		{name: "static", agents: AgentNamesFor("agent:", 10_000), r: h.Replica},
		{name: "adaptive", agents: AgentNamesFor("move:", 10_000), r: h.Replica},
		{name: "pool", agents: AgentNamesFor("pool:", 10_000), r: h.Replica},
	}
	now := w.Now
	var out bucket.Outcome
	const batch = 2000
	b.ResetTimer()
	rounds := max(b.N/batch, 20)
	for round := range rounds + 5 { // in the first ones agents become known
		for _, l := range lanes {
			q := ratelimit.Request{Tenant: "default", Tokens: Token}
			began := CPUTime(b)
			for i := range batch {
				now.Mono += 1000
				q.Agent = l.agents[(round*batch+i)*7919%len(l.agents)]
				_ = l.r.Buckets.Consume(now, &q, &out)
			}
			if round >= 5 {
				l.spent += CPUTime(b) - began
			}
		}
		w.Now = now
	}
	for _, l := range lanes[1:] {
		b.ReportMetric(float64(l.spent)/float64(lanes[0].spent), l.name+"/baseline")
		b.ReportMetric(float64(l.spent-lanes[0].spent)/float64(rounds*batch), l.name+"-ns-more")
	}
}

func TestAnExplanationNamesThePoolThatWouldDenyAnAgentWithSeveralLimits(t *testing.T) {
	w := planned(t, 1, 100)
	h := w.Nodes[0]
	var p ratelimit.Policy
	err := json.Unmarshal([]byte(`{"name":"bots","match":"bot:*","capacity":1000,"refill_rate":10,"interval_seconds":1,"pool":"gpu",
		"limits":[{"name":"daily","capacity":100000,"window":{"unit":"day"}}]}`), &p)
	if err != nil {
		t.Fatal(err)
	}
	if _, _, _, err := h.Config.PutPolicy(w.Now, "default", p, nil); err != nil {
		t.Fatal(err)
	}
	q := ratelimit.Request{Tenant: "default", Agent: "bot:1", Tokens: 10 * ratelimit.Token}
	for out := (bucket.Outcome{}); out.Decision.Cause != ratelimit.CausePool; {
		if err := h.Buckets.Consume(w.Now, &q, &out); err != nil || out.Decision.Cause == ratelimit.CauseRate {
			t.Fatalf("the pool does not run out first: %v", err)
		}
	}
	view, err := h.Buckets.Explain(w.Now, &q)
	if d := view.Decision; err != nil || d.Cause != ratelimit.CausePool || d.Pool != "gpu" {
		t.Errorf("the cause is %v, and the pool %q: %v", d.Cause, d.Pool, err)
	}
}

func TestABatchDrawsEachRequestFromItsPoolOnce(t *testing.T) {
	const limit = `"capacity":1000,"refill_rate":10,"interval_seconds":1`
	for name, agents := range map[string][]string{
		"two members of one parent": {"own", "member"},
		"the other order":           {"member", "own"},
		"an unrelated agent":        {"single", "member"},
	} {
		t.Run(name, func(t *testing.T) {
			w := planned(t, 1, 100)
			h := w.Nodes[0]
			for _, text := range []string{
				`{"name":"team","pool":"gpu",` + limit + `}`,
				`{"name":"own","pool":"gpu","parent":"team",` + limit + `}`,
				`{"name":"member","parent":"team",` + limit + `}`,
				`{"name":"single","pool":"gpu",` + limit + `}`,
			} {
				var p ratelimit.Policy
				if err := json.Unmarshal([]byte(text), &p); err != nil {
					t.Fatal(err)
				}
				if _, _, _, err := h.Config.PutPolicy(w.Now, "default", p, nil); err != nil {
					t.Fatal(err)
				}
			}
			w.Pass(time.Second) // A new pool starts empty.
			batch := []ratelimit.Request{
				{Tenant: "default", Agent: agents[0], Tokens: 3 * ratelimit.Token},
				{Tenant: "default", Agent: agents[1], Tokens: 4 * ratelimit.Token},
			}
			outs := make([]bucket.Outcome, 2)
			if out, err := h.Buckets.ConsumeBatch(w.Now, batch, true, nil, outs); err != nil || !out.Allowed {
				t.Fatalf("the batch is not allowed: %v, %+v", err, outs)
			}
			if got := h.Plan.Pool("default", "gpu").View(w.Now.Mono).Totals.Admitted; got != 7 {
				t.Errorf("the pool has paid %v tokens for a batch of 7", got)
			}
		})
	}
}

package refill

import (
	"bytes"
	"math"
	"testing"
	"time"
	"unsafe"

	"github.com/openclaw/clawd/internal/core/rendezvous"
	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

// testNode is a controller with buckets, used like in a replica.
type testNode struct {
	t      *testing.T
	now    int64
	c      *Controller
	agents map[string]*boundAgent
}

func newTestNode(t *testing.T, self uint64) *testNode {
	return &testNode{t: t, now: second, c: New(Options{Self: self, Seed: 3}), agents: make(map[string]*boundAgent)}
}

func (r *testNode) pool(p ratelimit.Pool) *Pool {
	r.t.Helper()
	if err := p.Validate(); err != nil {
		r.t.Fatal(err)
	}
	r.c.SetPool(r.now, "t", p.Name, &p)
	if w, ok := r.c.Begin("t", p.Name); ok {
		b, err := ParseBeginning(w.Value)
		if err != nil {
			r.t.Fatal(err)
		}
		r.c.SetLedger(r.now, "t", p.Name, 1, b)
	}
	return r.c.Pool("t", p.Name)
}

func (r *testNode) agent(name string, p ratelimit.Policy) *boundAgent {
	r.t.Helper()
	if b := r.agents[name]; b != nil {
		return b
	}
	if err := p.Validate(); err != nil {
		r.t.Fatal(err)
	}
	b := &boundAgent{a: r.c.Bind(nil, "t\x00"+name, &ratelimit.Compiled{Policy: p, Limit: p.Limit(), Adaptive: p.Adaptive()}, r.now, nil)}
	b.bucket = ratelimit.NewBucket(r.now, &b.a.Policy().Limit, nil)
	r.agents[name] = b
	return b
}

func (r *testNode) ask(b *boundAgent, n int64) bool {
	b.a.Renew(r.now, &b.bucket, nil)
	l := &b.a.Policy().Limit
	drawn := b.a.Take(r.now, Draw{Tokens: n * ratelimit.Token, Fits: b.bucket.Level(r.now, l, nil) >= n*ratelimit.Token}, nil)
	ok, wait := drawn.OK, drawn.Wait
	if ok {
		b.bucket.Admit(r.now, l, nil, n*ratelimit.Token)
	}
	if wait < 0 {
		r.t.Fatalf("wait %v", wait)
	}
	return ok
}

// seconds simulates n seconds in which each agent requests the given number of tokens a second,
// one by one and evenly. It returns the tokens granted to each.
func (r *testNode) seconds(n int, load map[string]int, policy ratelimit.Policy, each func()) map[string]int {
	got := make(map[string]int)
	const ticks = 100
	for range n {
		for tick := range ticks {
			r.now += second / ticks
			for name, perSecond := range load {
				for range (tick+1)*perSecond/ticks - tick*perSecond/ticks {
					if r.ask(r.agent(name, policy), 1) {
						got[name]++
					}
				}
			}
		}
		if each != nil {
			each()
		}
		r.c.Tick(r.now)
	}
	return got
}

func poolPolicy(guarantee int64) ratelimit.Policy {
	return ratelimit.Policy{
		Name: "p", Match: "*", Capacity: 10000, RefillRate: ratelimit.Whole(guarantee), IntervalSeconds: ratelimit.Whole(1), Pool: "pool",
	}
}

func poolOf1000() ratelimit.Pool {
	return ratelimit.Pool{Name: "pool", CapacityPerSecond: ratelimit.Whole(1000)}
}

// Spare capacity is lent, guarantees are kept, the capacity is never exceeded, and an agent
// that requests more gets only spare capacity.
func TestBorrowAndProtect(t *testing.T) {
	r := newTestNode(t, 1)
	r.pool(poolOf1000())
	if got := r.seconds(20, map[string]int{"a": 900}, poolPolicy(100), nil)["a"]; got < 17_900 {
		t.Errorf("a single agent got %d of 18000", got)
	}
	got := r.seconds(20, map[string]int{"a": 3000, "b": 100, "c": 100}, poolPolicy(100), nil)
	if got["b"] < 1990 || got["c"] < 1990 {
		t.Errorf("next to a greedy agent, two agents within their guarantees got %d and %d of 2000", got["b"], got["c"])
	}
	if sum := got["a"] + got["b"] + got["c"]; sum > 20*1000+600 || sum < 19*1000 {
		t.Errorf("%d tokens granted in 20 s at a capacity of 1000 a second", sum)
	}
	v := r.c.Pool("t", "pool").View(r.now)
	if v.Totals.Borrowed == 0 || v.Totals.Unavoidable+v.Totals.Avoidable == 0 || v.Plan.Agents != 3 {
		t.Errorf("totals %+v of %d agents", v.Totals, v.Plan.Agents)
	}
	if top := r.c.Pool("t", "pool").Top(2); len(top) != 2 || top[0].Name != "t\x00a" {
		t.Errorf("the ranking is %v, want the greedy agent first", top)
	}
}

func TestABorrowedDrawThatIsUndoneLeavesNoTrace(t *testing.T) {
	r := newTestNode(t, 1)
	pool := r.pool(poolOf1000())
	r.seconds(3, nil, poolPolicy(1), nil) // fills the pool
	b := r.agent("a", poolPolicy(1))
	draw := Draw{Tokens: ratelimit.Token, Fits: true}
	drawn := b.a.Take(r.now, draw, nil)
	for drawn.IsGuaranteed {
		drawn = b.a.Take(r.now, draw, nil)
	}
	if !drawn.OK {
		t.Fatal("the agent cannot borrow")
	}
	b.a.GiveBack(r.now, draw.Tokens, drawn.IsGuaranteed, nil, nil)
	if pool.totals.Borrowed != 0 {
		t.Errorf("%v tokens count as borrowed", pool.totals.Borrowed)
	}
	if b.a.Take(r.now, draw, nil).IsGuaranteed {
		t.Error("the borrowed token has refilled the guarantee")
	}
}

func TestMaxRateBounds(t *testing.T) {
	r := newTestNode(t, 1)
	r.pool(poolOf1000())
	p := poolPolicy(10)
	p.Capacity, p.MaxRate = 100, ratelimit.Whole(200)
	if got := r.seconds(10, map[string]int{"a": 900}, p, nil)["a"]; got > 10*200+100 || got < 1900 {
		t.Errorf("%d tokens in 10 s at a max_rate of 200", got)
	}
	if v := r.c.Pool("t", "pool").View(r.now); v.Totals.Ceiling == 0 || v.Totals.Unavoidable != 0 {
		t.Errorf("refused by the agent's own bucket, but the totals are %+v", v.Totals)
	}
}

// A slow downstream lowers the estimate, which recovers with it.
func TestFeedbackChangesEstimate(t *testing.T) {
	r := newTestNode(t, 1)
	p := r.pool(poolOf1000())
	load := map[string]int{"a": 800}
	report := func(done, errors, latency float64) func() {
		return func() { p.Report(r.now, Outcome{Requests: done, Errors: errors, LatencySum: done * latency}) }
	}
	r.seconds(10, load, poolPolicy(100), report(800, 0, 0.05))
	if v := p.View(r.now); v.Estimate != 1000 || v.Cuts != 0 {
		t.Fatalf("estimate %v of a healthy downstream, %d cuts", v.Estimate, v.Cuts)
	}
	r.seconds(5, load, poolPolicy(100), report(300, 0, 3))
	v := p.View(r.now)
	if v.Estimate > 320 || v.Part > 320 || v.Delay < 2.9 {
		t.Errorf("estimate %v at 300 completions a second and a queue delay of 3 s", v.Estimate)
	}
	r.seconds(90, load, poolPolicy(100), report(500, 0, 0.05))
	if v := p.View(r.now); v.Estimate < 800 {
		t.Errorf("estimate %v 90 s after the recovery", v.Estimate)
	}
	if p.Report(r.now, Outcome{Requests: 1, Errors: 2}) || p.Report(r.now, Outcome{Requests: math.NaN()}) {
		t.Error("an invalid report was accepted")
	}
}

// The estimate of an unknown capacity stays low without reports and rises with good ones.
func TestUnknownCapacityIsFound(t *testing.T) {
	r := newTestNode(t, 1)
	p := r.pool(ratelimit.Pool{Name: "pool", HardMax: ratelimit.Whole(1000)})
	load := map[string]int{"a": 600}
	r.seconds(30, load, poolPolicy(10), nil)
	v := p.View(r.now)
	if v.Estimate > 101 || v.Plan.Why != NoFeedback {
		t.Errorf("without reports: estimate %v, fallback %v", v.Estimate, v.Plan.Why)
	}
	r.seconds(60, load, poolPolicy(10), func() { p.Report(r.now, Outcome{Requests: 100, LatencySum: 5}) })
	if v := p.View(r.now); v.Estimate < 500 {
		t.Errorf("with good reports: estimate %v", v.Estimate)
	}
}

// adaptivePolicy has no pool and a rate of 10 tokens a second, up to 40.
func adaptivePolicy() ratelimit.Policy {
	return ratelimit.Policy{
		Name: "p", Match: "*", Capacity: 20, RefillRate: ratelimit.Whole(10), IntervalSeconds: ratelimit.Whole(1),
		MinRate: ratelimit.Whole(2), MaxRate: ratelimit.Whole(40),
	}
}

// Without a pool, the rate follows demand within the policy's bounds. When the model is not
// trusted, the rate is the static one.
func TestRateWithoutPool(t *testing.T) {
	r := newTestNode(t, 1)
	r.seconds(300, map[string]int{"a": 30}, adaptivePolicy(), nil)
	a := r.agents["a"]
	if rate := a.a.plannedRate(); rate < 25 || rate > 40 {
		t.Errorf("rate %v at a demand of 30 a second", rate)
	}
	if s := a.a.Show(r.now); s.Source != SourcePlan || s.Trust.Weight() == 0 {
		t.Errorf("status %+v", s)
	}
	a.a.record.Observe(r.c.model, r.now, math.NaN())
	r.seconds(10, map[string]int{"a": 30}, adaptivePolicy(), nil)
	if rate := a.a.plannedRate(); rate != 10 {
		t.Errorf("rate %v without trust in the model", rate)
	}
	if s := a.a.Show(r.now); s.Source != SourceFallback {
		t.Errorf("source %q", s.Source)
	}
}

func TestClockJumpFallsBack(t *testing.T) {
	r := newTestNode(t, 1)
	p := r.pool(poolOf1000())
	r.seconds(200, map[string]int{"a": 500}, poolPolicy(100), nil)
	if v := p.View(r.now); !v.Plan.Trusted {
		t.Fatalf("no trust in the model after 200 s: %v", v.Plan.Why)
	}
	r.now += 3600 * second
	r.c.Tick(r.now)
	v := p.View(r.now)
	if v.Plan.Why != ClockJump || v.Totals.Fallbacks[ClockJump] != 1 || r.c.Ticks().Jumps != 1 {
		t.Errorf("after a jump of one hour: reason %v, counted %d", v.Plan.Why, v.Totals.Fallbacks[ClockJump])
	}
	if got := r.seconds(40, map[string]int{"a": 500}, poolPolicy(100), nil)["a"]; got < 19_000 {
		t.Errorf("%d of 20000 tokens granted in fallback, want all: borrowing needs no model", got)
	}
}

// One owner decides the rate of an agent without a pool. Other nodes limit the decision to the
// policy's bounds, and use the static rate when the owner is silent.
func TestOwnerDecidesRate(t *testing.T) {
	nodes := []*testNode{newTestNode(t, 1), newTestNode(t, 2)}
	members := Members{Nodes: []uint64{1, 2}, Ready: []uint64{1, 2}}
	for _, r := range nodes {
		r.c.SetMembers(r.now, members)
	}
	owner := 0
	if rendezvous.Choose(members.Ready, "t\x00a") == 2 {
		owner = 1
	}
	other := nodes[1-owner]
	talk := func(heard bool) {
		for tick := range 10 {
			for _, r := range nodes {
				r.now += second / 10
				for range 2 + tick%2 {
					r.ask(r.agent("a", adaptivePolicy()), 1)
				}
			}
		}
		for i, r := range nodes {
			for _, w := range r.c.Tick(r.now) {
				if heard && !nodes[1-i].c.HearRates(nodes[1-i].now, w.Name, w.Value) {
					t.Fatalf("rejected register %s", w.Value)
				}
			}
		}
	}
	for range 200 {
		talk(true)
	}
	mine, theirs := nodes[owner].agents["a"].a.plannedRate(), other.agents["a"].a.plannedRate()
	if mine < 30 || mine > 40 || math.Abs(theirs-mine) > 4 {
		t.Errorf("demand of 25 a second on each node: the owner's rate is %v, the other's %v", mine, theirs)
	}
	if s := other.agents["a"].a.Show(other.now); s.Source != SourceOwner {
		t.Errorf("source %q on the other node", s.Source)
	}
	for range 10 {
		talk(false)
	}
	if rate := other.agents["a"].a.plannedRate(); rate != 10 {
		t.Errorf("rate %v with a silent owner", rate)
	}
	lie := []byte(`{"epoch":9999,"rates":[{"agent":"dABh","rate":1000000}]}`)
	if !other.c.HearRates(other.now, RatesName(nodes[owner].c.opts.Self), lie) {
		t.Fatal("rejected register")
	}
	other.c.Tick(other.now + second)
	if rate := other.agents["a"].a.plannedRate(); rate != 40 {
		t.Errorf("a rate above max_rate became %v", rate)
	}
	for _, bad := range []string{`{`, `{"rates":[{"agent":"YQ==","rate":-1}]}`, `{"expect":[{"agent":"YQ==","mean":1,"bound":1,"trust":2}]}`} {
		if other.c.HearRates(other.now, "9", []byte(bad)) {
			t.Errorf("%s was accepted", bad)
		}
	}
}

// Reports about an agent's own downstream lower its rate, but not below min_rate.
func TestAgentFeedback(t *testing.T) {
	r := newTestNode(t, 1)
	slow := func() {
		r.c.ReportAgent(r.now, r.agents["a"].a, Outcome{Requests: 1, LatencySum: 5})
	}
	r.seconds(3, map[string]int{"a": 10}, adaptivePolicy(), func() {
		r.c.ReportAgent(r.now, r.agents["a"].a, Outcome{Requests: 10, LatencySum: 0.5})
	})
	r.seconds(10, map[string]int{"a": 10}, adaptivePolicy(), slow)
	if rate := r.agents["a"].a.plannedRate(); rate > 3 || rate < 2 {
		t.Errorf("rate %v with a downstream that completes 1 a second", rate)
	}
}

// Reports count calls, and rates count tokens.
func TestAgentFeedbackCountsTokens(t *testing.T) {
	const size = 500
	policy := adaptivePolicy()
	policy.Capacity *= size
	policy.RefillRate *= size
	policy.MaxRate *= size
	r := newTestNode(t, 1)
	b := r.agent("a", policy)
	for _, latency := range []float64{0.1, 0.1, 0.1, 0.1, 0.9} {
		r.seconds(1, nil, policy, func() {
			for range 10 {
				r.ask(b, size)
			}
			r.c.ReportAgent(r.now, b.a, Outcome{Requests: 10, LatencySum: 10 * latency})
		})
	}
	if calls := b.a.plannedRate() / size; calls < 8 || calls >= 10 {
		t.Errorf("the rate is %.2f calls a second, want a little less than 10", calls)
	}
}

// When the tuner is on, it only chooses among its arms and never allows a longer queue. In
// shadow mode it changes nothing.
func TestTunerStaysWithinItsArms(t *testing.T) {
	for _, mode := range []string{ratelimit.TunerShadow, ratelimit.TunerOn} {
		r := newTestNode(t, 1)
		spec := poolOf1000()
		spec.Tuner = mode
		p := r.pool(spec)
		depth := p.View(r.now).Depth
		got := r.seconds(120, map[string]int{"a": 1500, "b": 90}, poolPolicy(100), func() {
			if v := p.View(r.now); v.Depth > depth*1.2 || v.Part > 1000 {
				t.Fatalf("%s: depth %v of %v, part %v", mode, v.Depth, depth, v.Part)
			}
		})
		v := p.View(r.now).Tuner
		sum := 0.0
		for _, w := range v.Weights {
			sum += w
		}
		if v.On != (mode == ratelimit.TunerOn) || math.Abs(sum-1) > 1e-9 || v.Chosen >= len(v.Arms) {
			t.Errorf("%s: %+v", mode, v)
		}
		if got["b"] < 120*90*98/100 {
			t.Errorf("%s: an agent within its guarantee got %d of %d", mode, got["b"], 120*90)
		}
		if mode == ratelimit.TunerShadow && p.tuner.arm() != arms[0] {
			t.Error("it changed a setting in shadow mode")
		}
	}
}

// A node without a part of a pool gets one soon after the first request, so callers should
// retry soon and not in days.
func TestShortWaitWithoutPart(t *testing.T) {
	r := newTestNode(t, 2)
	r.c.SetMembers(r.now, Members{Nodes: []uint64{1, 2}, Ready: []uint64{1, 2}})
	spec := poolOf1000()
	r.c.SetPool(r.now, "t", "pool", &spec)
	r.c.SetLedger(r.now, "t", "pool", 1, Beginning{Founders: []uint64{1, 2}, First: true})
	a := r.agent("a", poolPolicy(10))
	r.now += second
	a.a.Take(r.now, Draw{Tokens: ratelimit.Token, Fits: true}, nil) // there is always room for one request
	drawn := a.a.Take(r.now, Draw{Tokens: ratelimit.Token, Fits: true}, nil)
	ok, wait := drawn.OK, drawn.Wait
	if ok || wait <= 0 || wait > time.Second {
		t.Errorf("before the nodes agree: admitted %v, wait %v", ok, wait)
	}
}

func TestRetriesCountOnce(t *testing.T) {
	r := newTestNode(t, 1)
	p := r.pool(poolOf1000())
	a := r.agent("a", poolPolicy(10))
	r.now += second                                                 // the bucket of a pool is empty at first
	a.a.Take(r.now, Draw{Tokens: ratelimit.Token, Fits: true}, nil) // one request always fits
	a.a.Take(r.now, Draw{Tokens: ratelimit.Token, Fits: true, Retry: true}, nil)
	if v := p.View(r.now); v.Totals.Offered != 1 || v.Totals.Admitted != 2 {
		t.Errorf("demand %v with a retry, %v admitted", v.Totals.Offered, v.Totals.Admitted)
	}
}

func TestStatementNames(t *testing.T) {
	pool, node, ok := ParseStatementName(StatementName("a/b", 0xbeef))
	if pool != "a/b" || node != 0xbeef || !ok {
		t.Errorf("%q %x %v", pool, node, ok)
	}
	for _, bad := range []string{"", "x", "/1", "a/", "a/0", "a/xyz", "a/11111111111111111"} {
		if _, _, ok := ParseStatementName(bad); ok {
			t.Errorf("%q was accepted", bad)
		}
	}
}

// FuzzHear passes arbitrary bytes to all functions that process registers of other nodes.
func FuzzHear(f *testing.F) {
	f.Add("pool/2", []byte(`{"node":2,"epoch":1,"chapters":[{"version":1,"founders":[1,2],"given":{"1":{"Units":5,"Tokens":7}}}]}`))
	f.Add("2", []byte(`{"epoch":1,"expect":[{"agent":"dABh","mean":1,"bound":2,"trust":1}],"rates":[{"agent":"dABh","rate":3}]}`))
	f.Add("pool", []byte(`{"founders":[1,2],"first":true}`))
	f.Fuzz(func(t *testing.T, name string, value []byte) {
		c := New(Options{Self: 1})
		spec := poolOf1000()
		c.SetPool(second, "t", "pool", &spec)
		c.SetLedger(second, "t", "pool", 1, Beginning{Founders: []uint64{1, 2}, First: true})
		c.HearStatement(second, "t", name, value, bytes.ContainsRune(value, 'x'))
		c.HearRates(second, name, value)
		if b, err := ParseBeginning(value); err == nil {
			c.SetLedger(second, "t", "pool", 2, b)
		}
		for i := range int64(3) {
			c.Tick((2 + i) * second)
		}
		if v := c.Pool("t", "pool").View(5 * second); !(v.Part >= 0 && v.Part <= 1000) {
			t.Fatalf("part %v", v.Part)
		}
	})
}

// The size of an Agent is limited, and agents with static policies have none.
func TestAgentSize(t *testing.T) {
	if n := unsafe.Sizeof(mlrefill.Record{}); n > 128 {
		t.Errorf("an Agent has %d bytes", n)
	}
	static := ratelimit.Policy{Name: "p", Capacity: 1, RefillRate: 1, IntervalSeconds: 1}
	c := New(Options{Self: 1})
	if a := c.Bind(nil, "t\x00a", &ratelimit.Compiled{Policy: static, Limit: static.Limit()}, 1, nil); a != nil {
		t.Error("a static policy has an Agent")
	}
}

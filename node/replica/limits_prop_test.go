package replica

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/clawd/node/hold"
	"github.com/openclaw/clawd/ratelimit"
)

// oracle is a simple reference implementation of the limits of family: the refill so far, and sums per day.
type oracle struct {
	buckets map[string]*oracleBucket
	days    map[string]int64
}

type oracleBucket struct{ size, perMinute, level, last int64 }

// left is exact: as many whole µ as have arrived since the beginning, floored.
func (b *oracleBucket) left(now int64) int64 {
	arrived := func(t int64) int64 { return t / 1000 * b.perMinute / 60_000_000 }
	b.level = min(b.size, b.level+arrived(now)-arrived(b.last))
	b.last = now
	return b.level
}

func (o *oracle) bucket(name string, size int64, now int64) *oracleBucket {
	b := o.buckets[name]
	if b == nil {
		b = &oracleBucket{size: size, perMinute: size, level: size, last: now}
		o.buckets[name] = b
	}
	return b
}

// Every decision and every remainder equals the oracle's, and a denial charges no limit.
func TestSeveralLimitsAgainstAnOracle(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 1))
		w := newWorld(t, 1, perHour(100))
		a := w.nodes[0]
		family(a)
		o := &oracle{buckets: map[string]*oracleBucket{}, days: map[string]int64{}}
		denials := 0
		for step := range 400 {
			w.pass(time.Duration(rng.IntN(8_000)) * time.Millisecond)
			agent := fmt.Sprint("bot-", rng.IntN(4))
			tokens, nano := int64(rng.IntN(300)), int64(rng.IntN(2*dollar))
			day := fmt.Sprint(time.UnixMilli(w.now.Wall).UTC().Format(time.DateOnly))
			requests := o.bucket(agent+"/requests", 5*token, w.now.Mono)
			own := o.bucket(agent+"/tokens", 600*token, w.now.Mono)
			team := o.bucket("team/tokens", 1000*token, w.now.Mono)
			left := []int64{requests.left(w.now.Mono), own.left(w.now.Mono), team.left(w.now.Mono), 100*dollar - o.days[day]}
			want := left[0] >= token && left[1] >= tokens*token && left[2] >= tokens*token && left[3] >= nano
			d := a.ask(agent, tokens, nano)
			if d.Allowed != want {
				t.Fatalf("seed %d, step %d: allowed %v with %v left of %d tokens and %d", seed, step, d.Allowed, left, tokens, nano)
			}
			if want {
				for i, n := range []int64{token, tokens * token, tokens * token, nano} {
					left[i] -= n
				}
				requests.level, own.level, team.level = left[0], left[1], left[2]
				o.days[day] += nano
			} else {
				denials++
			}
			for i, s := range d.Limits {
				// The buckets of the node began with their first use; theirs and the oracle's
				// fractions of a µ may differ by one.
				if diff := s.Remaining - left[i]; diff < -1 || diff > 1 {
					t.Fatalf("seed %d, step %d: %s has %d left, want %d", seed, step, s.Rule.Label, s.Remaining, left[i])
				}
			}
		}
		if denials == 0 {
			t.Errorf("seed %d: nothing was denied", seed)
		}
	}
}

// An atomic batch meets a limit that all its checks share once, with their sum.
func TestABatchSumsWhatItTakesOfAGroup(t *testing.T) {
	w := newWorld(t, 1, perHour(100))
	a := w.nodes[0]
	family(a)
	qs := []Request{
		{Tenant: "default", Agent: "bot-1", Tokens: 500 * token, Calls: token},
		{Tenant: "default", Agent: "bot-2", Tokens: 500 * token, Calls: token},
		{Tenant: "default", Agent: "alone", Tokens: 7 * token, Calls: token},
	}
	outs := make([]Outcome, len(qs))
	b, _, err := a.ConsumeBatch(w.now, qs, true, outs)
	if err != nil || !b.Allowed || outs[2].Decision.Remaining != 93*token {
		t.Fatalf("%+v %v %+v", b, err, outs)
	}
	w.pass(30 * time.Second)
	b, _, err = a.ConsumeBatch(w.now, qs, true, outs)
	if err != nil || b.Allowed || outs[0].Decision.Binding.Label != "team/tokens" || outs[2].Decision.RetryAfter != 0 {
		t.Fatalf("%+v %v %+v", b, err, outs)
	}
	if d := a.ask("alone", 93, 0); !d.Allowed {
		t.Error("a denied batch took tokens")
	}
	if d := a.ask("bot-1", 400, 0); !d.Allowed {
		t.Errorf("a denied batch took tokens: %+v", d)
	}
}

// Calls and batches over shared groups from many goroutines end, and never take
// more than there is.
func TestGroupsUnderConcurrency(t *testing.T) {
	w := newWorld(t, 1, perHour(1_000_000))
	a := w.nodes[0]
	a.limit(ratelimit.Policy{Name: "top", Limits: []ratelimit.LimitSpec{perDay("tokens", ratelimit.Tokens, 1000)}})
	for _, team := range []string{"x", "y"} {
		a.limit(ratelimit.Policy{Name: team, Match: team + "-*", Parent: "top", Limits: []ratelimit.LimitSpec{
			{Name: "team", Scope: ratelimit.ScopeGroup, Capacity: ratelimit.WholeQuantity(700), Terms: perDay("", 0, 1).Terms},
		}})
	}
	var all sync.WaitGroup
	var mu sync.Mutex
	admitted := map[string]int64{}
	for g := range 8 {
		all.Go(func() {
			rng := rand.New(rand.NewPCG(uint64(g), 2))
			for range 300 {
				team := []string{"x", "y"}[rng.IntN(2)]
				q := Request{Tenant: "default", Agent: fmt.Sprint(team, "-", rng.IntN(50)), Tokens: token, Calls: token}
				other := Request{Tenant: "default", Agent: fmt.Sprint("y-", rng.IntN(50)), Tokens: token, Calls: token}
				outs := make([]Outcome, 2)
				b, _, err := a.ConsumeBatch(w.now, []Request{q, other}, true, outs)
				if err != nil {
					t.Error(err)
				}
				mu.Lock()
				if b.Allowed {
					admitted[team]++
					admitted["y"]++
				}
				mu.Unlock()
				if rng.IntN(2) == 0 { // one call locks its groups, too
					_, _ = a.Explain(w.now, &q)
				}
			}
		})
	}
	all.Wait()
	if admitted["x"] > 700 || admitted["y"] > 700 || admitted["x"]+admitted["y"] > 1000 {
		t.Errorf("admitted %v", admitted)
	}
	if sum := admitted["x"] + admitted["y"]; sum < 699 {
		t.Errorf("only %d admitted", sum)
	}
}

// All calls lock groups in the same order. Otherwise two calls could deadlock.
func TestGroupsAreLockedInOneOrder(t *testing.T) {
	w := newWorld(t, 1, perHour(1_000_000))
	a := w.nodes[0]
	a.limit(ratelimit.Policy{Name: "top", Limits: []ratelimit.LimitSpec{perDay("tokens", ratelimit.Tokens, 1000)}})
	a.limit(ratelimit.Policy{Name: "x", Match: "x-*", Parent: "top", Limits: []ratelimit.LimitSpec{
		{Name: "team", Scope: ratelimit.ScopeGroup, Capacity: ratelimit.WholeQuantity(700), Terms: perDay("", 0, 1).Terms},
	}})
	c, _ := a.policies.Load().Table("default").Lookup("x-1")
	at := a.groupsOf("default", c.Plan, nil)
	if len(at) != 2 {
		t.Fatalf("the groups are in the shards %v: choose other names", at)
	}
	low, high := &a.shards[at[0]].mu, &a.shards[at[1]].mu
	ask := func() *Request { return &Request{Tenant: "default", Agent: "x-1", Tokens: token, Calls: token} }
	for name, call := range map[string]func() error{
		"one call": func() error { return a.Consume(w.now, ask(), new(Outcome)) },
		"explain":  func() error { _, err := a.Explain(w.now, ask()); return err },
		"batch": func() error {
			_, _, err := a.ConsumeBatch(w.now, []Request{*ask(), *ask()}, true, make([]Outcome, 2))
			return err
		},
	} {
		high.Lock()
		done := make(chan error, 1)
		go func() { done <- call() }()
		deadline := time.Now().Add(30 * time.Second) // it takes that long only if it fails
		for low.TryLock() {
			low.Unlock()
			if time.Now().After(deadline) {
				t.Errorf("%s waits for the second group before it has the first", name)
				break
			}
			runtime.Gosched()
		}
		high.Unlock()
		if err := <-done; err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Three nodes that synchronise after every round admit at most the remainder plus one unseen call of each peer.
// Afterwards all have the same sum.
func TestABudgetAcrossNodes(t *testing.T) {
	w := newWorld(t, 3, perHour(100))
	family(w.nodes[0])
	w.settle()
	rng := rand.New(rand.NewPCG(3, 3))
	var admitted int64
	const most = dollar / 2
	for range 200 {
		w.pass(time.Minute / 4)
		for _, h := range w.nodes {
			nano := rng.Int64N(most)
			if h.ask(fmt.Sprint("bot-", rng.IntN(9)), 1, nano).Allowed {
				admitted += nano
			}
		}
		w.settle()
	}
	// One call of each of the other two nodes is unseen.
	if limit := int64(100*dollar + 2*most); admitted > limit || admitted < 90*dollar {
		t.Errorf("admitted %d, at most %d", admitted, limit)
	}
	for _, h := range w.nodes {
		d := h.ask("bot-1", 0, 0)
		left := d.Limits[3].Left
		if left != 100*dollar-admitted {
			t.Errorf("%s: %d left, %d were admitted", h.id, left, admitted)
		}
	}
}

// A budget restarts with its period, keeps its carry, survives a crash, and is collected when no node can need it.
func TestABudgetOverDays(t *testing.T) {
	w := newWorld(t, 1, perHour(100))
	a := w.nodes[0]
	spend := perDay("spend", ratelimit.Money, 10)
	spend.Rollover = ratelimit.WholeQuantity(4)
	spend.WarnAt = []ratelimit.Decimal{500_000, 900_000}
	a.limit(ratelimit.Policy{Name: "bot", Limits: []ratelimit.LimitSpec{spend}})
	d := a.ask("bot", 1, 5*dollar)
	if s := d.Limits[0]; !d.Allowed || s.Remaining != 5*dollar || s.Warned != 500_000 || !s.Crossed {
		t.Errorf("%+v", d)
	}
	if s := a.ask("bot", 1, 0).Limits[0]; s.Warned != 500_000 || s.Crossed {
		t.Errorf("warned again: %+v", s)
	}
	a.flush()
	a.crash()
	if d := a.ask("bot", 1, 6*dollar); d.Allowed {
		t.Errorf("after a crash: %+v", d)
	}
	w.pass(24 * time.Hour)
	if s := a.ask("bot", 1, 0).Limits[0]; s.Capacity != 14*dollar || s.Remaining != 14*dollar {
		t.Errorf("the next day: %+v", s)
	}
	w.pass(200 * 24 * time.Hour)
	for range 8 {
		a.flush()
		if _, err := a.Collect(w.now, 1000); err != nil {
			t.Fatal(err)
		}
		w.pass(time.Hour)
	}
	a.flush()
	keys, err := a.storedKeys("default\x00bot\x00")
	if err != nil || len(keys) > 1+1+ratelimit.MaxCarry {
		t.Errorf("%q, %v", keys, err)
	}
}

// The policy determines which calls pass an exhausted limit.
func TestBeyondALimit(t *testing.T) {
	w := newWorld(t, 1, perHour(100))
	a := w.nodes[0]
	with := func(t ratelimit.Terms) ratelimit.LimitSpec {
		l := perDay("tokens", ratelimit.Tokens, 10)
		t.Window = l.Window
		l.Terms = t
		return l
	}
	for name, terms := range map[string]ratelimit.Terms{
		"shadow": {Shadow: true}, "flag": {OnExhaustion: ratelimit.ExhaustionFlag},
		"throttle": {OnExhaustion: ratelimit.ExhaustionThrottle, ThrottleRate: ratelimit.WholeQuantity(2)}, "deny": {},
	} {
		a.limit(ratelimit.Policy{Name: name, Limits: []ratelimit.LimitSpec{with(terms)}})
		if d := a.ask(name, 10, 0); !d.Allowed || d.Limits[0].Flagged || d.Limits[0].Throttled || d.Limits[0].ShadowDenied {
			t.Errorf("%s: %+v", name, d)
		}
		d := a.ask(name, 2, 0)
		s := d.Limits[0]
		if d.Allowed != (name != "deny") || s.Flagged != (name == "flag") || s.Throttled != (name == "throttle") || s.ShadowDenied != (name == "shadow") {
			t.Errorf("%s beyond: %+v", name, d)
		}
		if d := a.ask(name, 2, 0); name == "throttle" && (d.Allowed || d.RetryAfter != time.Second) {
			t.Errorf("a throttle let more pass: %+v", d)
		}
	}
}

// Holds are limited per agent and per group, and a settlement corrects every
// bucket of tokens.
func TestHoldsOfSeveralLimits(t *testing.T) {
	w := newWorld(t, 1, perHour(100))
	a := w.nodes[0]
	a.limit(ratelimit.Policy{Name: "team", Limits: []ratelimit.LimitSpec{
		{Name: "open", Unit: ratelimit.Concurrency, Capacity: ratelimit.WholeQuantity(3)}, perDay("tokens", ratelimit.Tokens, 1000),
	}})
	a.limit(ratelimit.Policy{Name: "bots", Match: "bot-*", Parent: "team", Limits: []ratelimit.LimitSpec{
		{Name: "open", Unit: ratelimit.Concurrency, Capacity: ratelimit.WholeQuantity(2)},
	}})
	open := func(agent string) HoldOutcome {
		t.Helper()
		out, err := a.OpenHold(w.now, &hold.Request{TTL: time.Minute, Request: Request{Tenant: "default", Agent: agent, Tokens: 100 * token, Calls: token}})
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	first := open("bot-1")
	open("bot-1")
	if d := open("bot-1").Decision; d.Allowed || d.Binding.Label != "bots/open" || d.RetryAfter != hold.FirstDelay {
		t.Errorf("%+v", d)
	}
	open("bot-2")
	if d := open("bot-2").Decision; d.Allowed || d.Binding.Label != "team/open" {
		t.Errorf("%+v", d)
	}
	if _, _, err := a.SettleHold(w.now, &hold.Settlement{Tenant: "default", ID: first.Hold.ID, Used: 30 * token, Final: true}); err != nil {
		t.Fatal(err)
	}
	if d := open("bot-2").Decision; !d.Allowed || d.Limits[2].Remaining != (1000-30-300)*token {
		t.Errorf("%+v", d)
	}
	w.pass(2 * time.Minute)
	if d := open("bot-1").Decision; !d.Allowed {
		t.Errorf("expired holds count: %+v", d)
	}
}

// Sessions are independent, required where a limit counts them, and limited in number.
func TestSessions(t *testing.T) {
	w := newWorld(t, 1, perHour(100))
	a := w.nodes[0]
	a.limit(ratelimit.Policy{Name: "bot", Limits: []ratelimit.LimitSpec{{
		Name: "each", Scope: ratelimit.ScopeSession, Capacity: ratelimit.WholeQuantity(5), RefillRate: ratelimit.WholeQuantity(5), IntervalSeconds: ratelimit.Whole(60),
	}}})
	ask := func(session string) (ratelimit.Decision, error) {
		var out Outcome
		err := a.Consume(w.now, &Request{Tenant: "default", Agent: "bot", Tokens: 4 * token, Session: session}, &out)
		return out.Decision, err
	}
	if _, err := ask(""); !errors.Is(err, ErrSession) {
		t.Error(err)
	}
	for i := range maxSessions {
		if d, err := ask(fmt.Sprint("s", i)); err != nil || !d.Allowed {
			t.Fatal(i, d, err)
		}
	}
	if d, err := ask("s0"); err != nil || d.Allowed {
		t.Error(d, err)
	}
	var many *TooManySessionsError
	if _, err := ask("one more"); !errors.As(err, &many) || many.Wait <= 0 || many.Wait > time.Minute {
		t.Errorf("one session too many: %v, %+v", err, many)
	}
	a.flush()
	resident := a.counters.resident.Load()
	w.pass(many.Wait + time.Second)
	if d, err := ask("one more"); err != nil || !d.Allowed {
		t.Errorf("the others have refilled, and one more is refused: %v", err)
	}
	if left := a.counters.resident.Load(); left > 4 {
		t.Errorf("%d cells in memory before, %d once the sessions were not in use any more", resident, left)
	}
	if d, err := ask("s0"); err != nil || !d.Allowed { // it comes back from the disk
		t.Error(d, err)
	}
}

// Policies that would loosen others are refused.
func TestChains(t *testing.T) {
	w := newWorld(t, 1, perHour(100))
	a := w.nodes[0]
	family(a)
	put := func(p ratelimit.Policy) error {
		_, _, _, err := a.PutPolicy(w.now, "default", p, nil)
		return err
	}
	for _, p := range []ratelimit.Policy{
		{Name: "acme", Parent: "bots"}, {Name: "x", Parent: "nobody"}, {Name: "y", Parent: "y"},
	} {
		if err := put(p); !errors.Is(err, ratelimit.ErrInvalidPolicy) {
			t.Errorf("%s: %v", p.Name, err)
		}
	}
	if _, err := a.DeletePolicy(w.now, "default", "team", nil); !errors.Is(err, ErrParent) {
		t.Error(err)
	}
}

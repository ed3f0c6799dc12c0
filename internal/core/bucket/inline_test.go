package bucket_test

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

func sent(p ratelimit.Policy) ratelimit.Limit {
	l := p.Limit()
	l.Name = p.Name
	return l
}

// exports is a limit with a name, so its count continues when its capacity changes.
func exports(perHour int64) ratelimit.Policy {
	p := PerHour(perHour)
	p.Name = "export"
	return p
}

// bring consumes n tokens of agent x under a limit that the caller sends, and that has the name of p.
func bring(h *Host, n int64, p ratelimit.Policy) bool {
	h.World.T.Helper()
	l := sent(p)
	var out bucket.Outcome
	if err := h.Buckets.Consume(h.World.Now, &ratelimit.Request{Tenant: "default", Agent: "x", Tokens: n * Token, Inline: l}, &out); err != nil {
		h.World.T.Fatal(err)
	}
	return out.Decision.Allowed
}

// granted is how many single tokens the limit p still allows.
func granted(h *Host, p ratelimit.Policy) (n int) {
	h.World.T.Helper()
	for bring(h, 1, p) {
		if n++; n > 1000 {
			h.World.T.Fatal("the limit does not hold")
		}
	}
	return n
}

func TestAChangedInlineLimitKeepsItsLevel(t *testing.T) {
	for _, c := range []struct {
		name              string
		before, used, now int64
		want              int
	}{
		{"raised, empty", 10, 10, 12, 2},
		{"raised, half full", 10, 5, 12, 7},
		{"lowered, empty", 12, 12, 10, 0},
		{"lowered, half full", 12, 5, 10, 5},
		{"lowered below what was used", 100, 50, 10, 0},
	} {
		for _, between := range []struct {
			name string
			do   func(w *World) *Host
		}{
			{"at once", func(w *World) *Host { return w.Nodes[0] }},
			{"after a restart", func(w *World) *Host {
				w.Nodes[0].Flush()
				w.Nodes[0].Crash()
				return w.Nodes[0]
			}},
			{"at another node", func(w *World) *Host {
				w.Nodes[0].FlushTo(w.Nodes[1])
				return w.Nodes[1]
			}},
		} {
			t.Run(c.name+", "+between.name, func(t *testing.T) {
				w := NewWorld(t, 2, PerHour(1000))
				if !bring(w.Nodes[0], c.used, exports(c.before)) {
					t.Fatal("the first call was denied")
				}
				if got := granted(between.do(w), exports(c.now)); got != c.want {
					t.Errorf("%d tokens of %d were used: with a capacity of %d, %d more were granted, want %d", c.used, c.before, c.now, got, c.want)
				}
			})
		}
	}
}

// While a new version of a program is rolled out, both limits are in use at both nodes.
func TestInlineLimitsInUseTogetherShareTheirConsumption(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	old, next := exports(10), exports(12)
	bring(a, 1, old)
	bring(b, 1, next)
	a.FlushTo(b)
	b.FlushTo(a)
	if !bring(a, 4, next) || !bring(a, 2, old) {
		t.Fatal("denied although 10 tokens were there")
	}
	a.FlushTo(b)
	if got := granted(b, old); got != 2 {
		t.Errorf("8 of 10 tokens were used at two nodes: %d more were granted, want 2", got)
	}
	if got := granted(b, next); got != 2 {
		t.Errorf("10 of 12 tokens were used: %d more were granted, want 2", got)
	}
	l := sent(next)
	if given, _, err := b.Buckets.Refund(w.Now, &ratelimit.Request{Tenant: "default", Agent: "x", Tokens: 3 * Token, Inline: l}, nil); given != 3*Token || err != nil {
		t.Fatalf("refunded %d, %v", given, err)
	}
	if got := granted(b, old); got != 1 {
		t.Errorf("3 of 12 tokens were given back: the limit of 10 granted %d more, want 1", got)
	}
	w.Pass(2 * time.Hour)
	if got := granted(b, old); got != 10 {
		t.Errorf("after two hours %d tokens were granted, want 10", got)
	}
}

func TestAResetFillsAllInlineBuckets(t *testing.T) {
	for _, cold := range []bool{false, true} {
		w := NewWorld(t, 1, PerHour(1000))
		h := w.Nodes[0]
		bring(h, 10, exports(10))
		bring(h, 2, exports(12))
		h.Flush()
		if cold {
			h.Crash()
		}
		if _, err := h.Buckets.Epochs.ResetOwn(w.Now, "default", "x"); err != nil {
			t.Fatal(err)
		}
		h.Flush()
		if got := granted(h, exports(12)); got != 12 {
			t.Errorf("cold %v: after a reset %d tokens were granted, want 12", cold, got)
		}
		if got := granted(h, exports(10)); got != 0 {
			t.Errorf("cold %v: after 12 tokens a limit of 10 granted %d", cold, got)
		}
	}
}

func TestAViewBeginsWithTheBucketOfTheLastCall(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	h := w.Nodes[0]
	expect := func(when string, h *Host, level, capacity int64) {
		t.Helper()
		b := h.View("x").Buckets[0]
		if b.Level/Token != level || b.Decision.Capacity != capacity*Token {
			t.Errorf("%s: got %d of %d, want %d of %d", when, b.Level/Token, b.Decision.Capacity/Token, level, capacity)
		}
	}
	expect("without a call", h, 1000, 1000)
	bring(h, 4, exports(10))
	expect("after a call with a limit", h, 6, 10)
	w.Pass(time.Second)
	bring(h, 6, exports(10))
	bring(h, 1, exports(10))
	expect("after a denial", h, 0, 10)
	h.FlushTo(w.Nodes[1])
	expect("at another node", w.Nodes[1], 0, 10)
	h.Crash()
	expect("after a restart", h, 0, 10)
	w.Pass(time.Second)
	h.Take("x", 5)
	expect("after a call without a limit", h, 995, 1000)
	w.Pass(time.Second)
	bring(h, 1, exports(12))
	expect("after a call with a changed limit", h, 1, 12)

	policy := PerHour(50)
	policy.Name, policy.InlineMode = "x", ratelimit.InlinePolicy
	if _, _, _, err := h.Config.PutPolicy(w.Now, "default", policy, nil); err != nil {
		t.Fatal(err)
	}
	bring(h, 3, exports(10))
	expect("under a stored policy", h, 47, 50)
}

func TestLimitsWithoutANameCountApart(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	searches, logins := PerHour(100), PerHour(5)
	bring(a, 1, logins)
	bring(a, 20, searches)
	a.FlushTo(b)
	a.Crash()
	for _, h := range w.Nodes {
		if got := granted(h, logins); got != 4 {
			t.Errorf("node %d grants %d of 5 logins after 1 login and 20 searches, want 4", h.ID, got)
		}
	}
}

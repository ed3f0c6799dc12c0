package bucket_test

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

func fixedWindow(tokens, seconds int64) ratelimit.Policy {
	return ratelimit.Policy{
		Name: "x", Capacity: tokens, RefillRate: ratelimit.Whole(tokens), IntervalSeconds: ratelimit.Whole(seconds),
		Envoy: &ratelimit.EnvoyTerms{FixedWindow: true},
	}
}

func drainWindow(h *Host) (n int) {
	for n < 1000 && h.Take("x", 1) {
		n++
	}
	return n
}

// The world begins 20 seconds after a full minute.
func TestAFixedWindowEndsAtTheFullMinute(t *testing.T) {
	for name, between := range map[string]func(h *Host){
		"undisturbed": func(*Host) {},
		"restart":     func(h *Host) { h.Flush(); h.Crash() },
		"other capacity and back": func(h *Host) {
			h.Limit(fixedWindow(20, 60))
			h.View("x")
			h.Limit(fixedWindow(10, 60))
		},
		"other period and back": func(h *Host) {
			h.Limit(fixedWindow(10, 3600))
			h.View("x")
			h.Limit(fixedWindow(10, 60))
		},
		"reset": func(h *Host) {
			if _, err := h.Buckets.ResetLimits(h.World.Now, "default", "x"); err != nil || drainWindow(h) != 10 {
				h.World.T.Error("the reset has not filled the window", err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := NewWorld(t, 1, PerHour(1000))
			h := w.Nodes[0]
			h.Limit(fixedWindow(10, 60))
			for i, step := range []struct {
				pause time.Duration
				want  int
			}{{0, 10}, {15 * time.Second, 0}, {24_999 * time.Millisecond, 0}, {time.Millisecond, 10}, {59 * time.Second, 0}, {time.Hour, 10}} {
				w.Pass(step.pause)
				if got := drainWindow(h); got != step.want {
					t.Fatalf("step %d: %d tokens, want %d", i, got, step.want)
				}
				if i == 1 {
					between(h)
					if v := h.View("x"); v.RetryAfter != 0 || v.Buckets[0].Decision.Reset != 25*time.Second {
						t.Errorf("the window ends in %v, want 25s", v.Buckets[0].Decision.Reset)
					}
				}
			}
		})
	}
}

func TestNodesShareAllTokensOfAFixedWindow(t *testing.T) {
	w := NewWorld(t, 3, PerHour(1000))
	w.Nodes[0].Limit(fixedWindow(10, 60))
	w.Settle()
	w.Pass(40 * time.Second)
	for window := range 3 {
		admitted := 0
		for i := range 60 {
			w.Settle()
			w.Pass(500 * time.Millisecond)
			if w.Nodes[i%3].Take("x", 1) {
				admitted++
			}
			w.Settle()
			w.Pass(500 * time.Millisecond)
		}
		if admitted != 10 {
			t.Errorf("window %d has admitted %d of 10", window, admitted)
		}
	}
}

// Each node admits the whole limit before it hears of the others.
func TestLaterWindowsRepayTheOvershootOfNodes(t *testing.T) {
	w := NewWorld(t, 3, PerHour(1000))
	w.Nodes[0].Limit(fixedWindow(10, 1))
	w.Settle()
	admitted := 0
	for range 30 * 4 {
		for _, h := range w.Nodes {
			admitted += drainWindow(h)
		}
		w.Pass(250 * time.Millisecond)
		w.Settle()
	}
	if admitted < 280 || admitted > 340 {
		t.Errorf("30 windows of 10 have admitted %d", admitted)
	}
}

func TestAPartitionWithinTheLimitCostsNoLaterWindow(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	a.Limit(fixedWindow(10, 60))
	w.Settle()
	for range 20 {
		if !a.Take("x", 4) || !b.Take("x", 4) {
			t.Fatal("denied within the limit")
		}
		w.Pass(time.Minute)
	}
	w.Settle()
	w.Pass(time.Minute)
	w.Settle()
	if got := drainWindow(a); got != 10 {
		t.Errorf("%d tokens after the partition, want 10", got)
	}
}

func TestSentWindowsCountTogetherOnlyWithTheSamePeriod(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	unnamed := func(tokens, seconds int64) ratelimit.Policy {
		p := fixedWindow(tokens, seconds)
		p.Name = ""
		return p
	}
	refilling := unnamed(6, 86400)
	refilling.Envoy = nil
	if !bring(a, 1, refilling) || !bring(a, 3, unnamed(100, 60)) || !bring(a, 3, unnamed(6, 86400)) {
		t.Fatal("denied within the limits")
	}
	a.Flush()
	a.Crash()
	if got := granted(a, unnamed(7, 86400)); got != 4 {
		t.Errorf("%d of 7 a day are left after 3 in a window, and 1 in a token bucket", got)
	}
	w.Settle()
	if got := granted(b, unnamed(100, 60)); got != 97 {
		t.Errorf("%d of 100 a minute are left after 3", got)
	}
}

// Node b uses the agent's bucket for the first time after the change when a's row arrives, in the next window.
func TestALimitThatStopsBeingStrictChargesAPeersCallToItsOwnWindow(t *testing.T) {
	for _, isBoundAtOnce := range []bool{true, false} {
		strict := fixedWindow(10, 1)
		strict.Envoy, strict.Mode = nil, ratelimit.ModeStrict
		w := newStrictWorld(t, 2, strict)
		a, b := w.Nodes[0], w.Nodes[1]
		w.Pass(time.Minute)
		for _, h := range w.Nodes {
			if !h.Take("x", 1) {
				t.Fatal("denied within the strict limit")
			}
		}
		w.Pass(39 * time.Second)
		w.Settle()
		a.Limit(fixedWindow(10, 60))
		w.Settle()
		if isBoundAtOnce {
			b.Take("x", 0)
		}
		w.Pass(500 * time.Millisecond)
		if !a.Take("x", 3) {
			t.Fatal("denied within the limit")
		}
		w.Pass(time.Second)
		w.Settle()
		if got := drainWindow(b); got != 10 {
			t.Errorf("bound at once: %v; the new window has %d tokens, want 10", isBoundAtOnce, got)
		}
	}
}

package bucket_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

func slidingWindow(tokens, seconds int64) ratelimit.Policy {
	p := fixedWindow(tokens, seconds)
	p.Envoy, p.Algorithm = nil, ratelimit.SlidingWindow
	return p
}

// The world begins 40 seconds before a full minute. Each end of the hold returns 90 or 100 tokens.
func TestAHoldReturnsTokensOnlyIntoItsOwnFixedWindow(t *testing.T) {
	ends := map[string]func(*Host, hold.ID) (returned int, err error){
		"settlement": func(h *Host, id hold.ID) (int, error) {
			_, _, err := h.Holds.Settle(h.World.Now, &hold.Settlement{Tenant: "default", ID: id, Used: 10 * Token, Final: true})
			return 90, err
		},
		"cancellation": func(h *Host, id hold.ID) (int, error) {
			_, _, err := h.Holds.Cancel(h.World.Now, "default", id)
			return 100, err
		},
		"expiry": func(h *Host, _ hold.ID) (int, error) {
			h.World.Pass(10 * time.Second)
			h.World.TickHolds()
			return 100, nil
		},
	}
	for name, end := range ends {
		for _, c := range []struct {
			opensAfter time.Duration
			isCrossing bool
			usedLater  int // in the window in which the hold ends
		}{
			{39_999 * time.Millisecond, true, 150},
			{39_999 * time.Millisecond, true, 0},
			{40 * time.Second, false, 50},
		} {
			// The first node opens the hold, the second ends it, and the third only hears of it.
			for asked := range 3 {
				t.Run(fmt.Sprintf("%s/%+v/node %d", name, c, asked+1), func(t *testing.T) {
					w := NewWorld(t, 3, PerHour(1000))
					w.Nodes[0].Limit(fixedWindow(150, 60))
					w.Pass(c.opensAfter)
					w.Settle()
					q := hold.Request{TTL: 5 * time.Second, OnExpiry: ratelimit.ExpiryCancel}
					q.Request = ratelimit.Request{Tenant: "default", Agent: "x", Tokens: 100 * Token}
					out, err := w.Nodes[0].Holds.Open(w.Now, &q)
					if err != nil {
						t.Fatal(err)
					}
					w.Settle()
					w.Pass(time.Second)
					w.Settle()
					if c.usedLater > 0 && !w.Nodes[0].Take("x", int64(c.usedLater)) {
						t.Fatal("denied within the limit")
					}
					w.Settle()
					returned, err := end(w.Nodes[1], out.Hold.ID)
					if err != nil {
						t.Fatal(err)
					}
					w.Settle()
					want := 150 - c.usedLater
					if !c.isCrossing {
						want += returned - 100
					}
					if got := drainWindow(w.Nodes[asked]); got != want {
						t.Errorf("%d tokens are left, want %d", got, want)
					}
				})
			}
		}
	}
}

func TestAPlainRefundReturnsTokensIntoThePresentFixedWindow(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	h.Limit(fixedWindow(10, 60))
	h.Take("x", 10)
	w.Pass(time.Minute)
	h.Take("x", 10)
	if _, _, err := h.Buckets.Refund(w.Now, &ratelimit.Request{Tenant: "default", Agent: "x", Tokens: 4 * Token}, nil); err != nil {
		t.Fatal(err)
	}
	if got := drainWindow(h); got != 4 {
		t.Errorf("%d tokens are left, want 4", got)
	}
}

func TestANamedWindowWithOtherNumbersKeepsTheTimesOfItsCalls(t *testing.T) {
	drain := func(h *Host, tokens int64) (n int) {
		q := ratelimit.Request{Tenant: "default", Agent: "x", Tokens: Token, Inline: slidingWindow(tokens, 60).Limit()}
		q.Inline.Name = "export"
		for ; ; n++ {
			var out bucket.Outcome
			if err := h.Buckets.Consume(h.World.Now, &q, &out); err != nil {
				h.World.T.Fatal(err)
			}
			if !out.Decision.Allowed {
				return n
			}
		}
	}
	for _, restarts := range []bool{false, true} {
		for _, c := range []struct {
			tokens      int64
			atOnce, due int
		}{{22, 2, 20}, {8, 0, 8}} {
			w := NewWorld(t, 1, PerHour(1000))
			h := w.Nodes[0]
			drain(h, 20)
			if restarts {
				h.Flush()
				h.Crash()
			}
			w.Pass(50 * time.Second)
			atOnce := drain(h, c.tokens)
			w.Pass(9 * time.Second)
			early := drain(h, c.tokens)
			w.Pass(1100 * time.Millisecond)
			if due := drain(h, c.tokens); atOnce != c.atOnce || early != 0 || due != c.due {
				t.Errorf("restart %t, %+v: %d at once, %d early, and %d after the window", restarts, c, atOnce, early, due)
			}
		}
	}
}

// A burst cannot be dated, but a node must not forget what a steady caller has taken last.
func TestALateRowCountsUntilItsCallsLeaveTheWindow(t *testing.T) {
	for _, skew := range []time.Duration{0, time.Hour} {
		w := NewWorld(t, 2, PerHour(1000))
		a, b := w.Nodes[0], w.Nodes[1]
		a.Limit(slidingWindow(100, 64))
		w.Settle()
		w.Now.Wall += skew.Milliseconds()
		for range 200 {
			w.Pass(time.Second)
			a.Take("x", 1)
		}
		a.Flush()
		w.Now.Wall -= skew.Milliseconds() // the clock of a was ahead
		b.Pull(a)
		for _, want := range []int64{36, 68, 100} {
			if got := b.Level("x") / Token; got > want || got < want-3 {
				t.Errorf("skew %v: the level is %d, want %d", skew, got, want)
			}
			w.Pass(32 * time.Second)
		}
	}
}

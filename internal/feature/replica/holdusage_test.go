package replica_test

import (
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	. "github.com/openclaw/clawd/test/replicatest"
)

// flushUsage flushes to the peers and returns the usage of all agents in tokens, as
// metrics count it.
func flushUsage(h *Host, peers ...*Host) (tokens int64) {
	h.World.T.Helper()
	f := h.Flush()
	f.Cells.Spent(func(s bucket.Spent) { tokens += s.Amount })
	for _, p := range peers {
		for _, page := range f.Pages {
			if !h.Push(p, page) {
				h.World.T.Fatal("a page was refused")
			}
		}
	}
	return tokens / Token
}

func TestUsageThatFlushesReport(t *testing.T) {
	type step func(t *testing.T, h *Host)
	var open hold.View
	newHold := func(n int64, onExpiry string) step {
		return func(t *testing.T, h *Host) {
			q := &hold.Request{Request: ratelimit.Request{Tenant: "default", Agent: "bot", Tokens: n * Token}, TTL: time.Minute, OnExpiry: onExpiry}
			out, err := h.Holds.Open(h.World.Now, q)
			if err != nil || !out.Decision.Allowed {
				t.Fatalf("%+v, %v", out, err)
			}
			open = out.Hold
		}
	}
	settle := func(n int64, final bool) step {
		return func(t *testing.T, h *Host) {
			if _, err := settleHold(h, open.ID, n, final); err != nil {
				t.Fatal(err)
			}
		}
	}
	cancel := func(t *testing.T, h *Host) {
		if _, _, err := h.Holds.Cancel(h.World.Now, "default", open.ID); err != nil {
			t.Fatal(err)
		}
	}
	take := func(n int64) step {
		return func(t *testing.T, h *Host) {
			if !h.Take("bot", n) {
				t.Fatal("denied")
			}
		}
	}
	refund := func(n int64) step {
		return func(t *testing.T, h *Host) {
			given, _, err := h.Buckets.Refund(h.World.Now, &ratelimit.Request{Tenant: "default", Agent: "bot", Tokens: n * Token}, nil)
			if err != nil || given != n*Token {
				t.Fatal(given, err)
			}
		}
	}
	expire := func(_ *testing.T, h *Host) {
		h.World.Pass(time.Minute)
		h.World.TickHolds()
	}
	deleteAgent := func(t *testing.T, h *Host) {
		if _, err := h.Buckets.Epochs.DeleteAgent(h.World.Now, "default", "bot"); err != nil {
			t.Fatal(err)
		}
	}
	restart := func(_ *testing.T, h *Host) { h.Crash() }
	const estimate, cancels = ratelimit.ExpiryEstimate, ratelimit.ExpiryCancel
	for _, c := range []struct {
		name  string
		steps []step
		want  []int64 // after each step
		apart bool    // a step drops what was not flushed
	}{
		{"consume and refund", []step{take(50), refund(20), take(5)}, []int64{50, -20, 5}, false},
		{"settle with less", []step{newHold(1000, ""), settle(28, true)}, []int64{0, 28}, false},
		{"settle with more", []step{newHold(100, ""), settle(130, true)}, []int64{0, 130}, false},
		{"settle with nothing", []step{newHold(100, ""), settle(0, true)}, []int64{0, 0}, false},
		{"report, then settle", []step{newHold(100, ""), settle(40, false), settle(40, false), settle(110, false), settle(115, true)}, []int64{0, 40, 0, 70, 5}, false},
		{"cancel", []step{newHold(100, ""), cancel}, []int64{0, 0}, false},
		{"report, then cancel", []step{newHold(100, ""), settle(40, false), cancel}, []int64{0, 40, 0}, false},
		{"expire", []step{newHold(100, estimate), expire, expire}, []int64{0, 100, 0}, false},
		{"report, then expire", []step{newHold(100, estimate), settle(40, false), expire}, []int64{0, 40, 60}, false},
		{"expire, then settle", []step{newHold(100, estimate), expire, settle(28, true)}, []int64{0, 100, -72}, false},
		{"expire and return", []step{newHold(100, cancels), expire, expire}, []int64{0, 0, 0}, false},
		{"expire and return, then settle", []step{newHold(100, cancels), expire, settle(28, true)}, []int64{0, 0, 28}, false},
		{"consume beside a hold", []step{newHold(100, ""), take(7), settle(28, true), take(7)}, []int64{0, 7, 28, 7}, false},
		{"delete the agent, then settle", []step{newHold(100, ""), deleteAgent, settle(28, true)}, []int64{0, 0, 28}, true},
		{"restart, then settle", []step{newHold(100, ""), restart, settle(28, true)}, []int64{0, 0, 28}, true},
		{"restart, then expire", []step{newHold(100, estimate), restart, expire}, []int64{0, 0, 100}, true},
		{"expire, then restart", []step{newHold(100, estimate), expire, restart, expire}, []int64{0, 100, 0, 0}, true},
	} {
		for _, several := range []bool{false, true} {
			name := c.name
			policy := slow(10_000)
			if several {
				name += ", several limits"
				policy.Limits = []ratelimit.LimitSpec{{Name: "day", Capacity: ratelimit.WholeQuantity(5000), RefillRate: ratelimit.WholeQuantity(1), IntervalSeconds: ratelimit.Whole(1_000_000)}}
			}
			t.Run(name, func(t *testing.T) {
				h := NewWorld(t, 1, policy).Nodes[0]
				var got []int64
				for _, s := range c.steps {
					s(t, h)
					got = append(got, flushUsage(h))
				}
				if !slices.Equal(got, c.want) {
					t.Errorf("flush by flush %v, want %v", got, c.want)
				}
				if c.apart {
					return
				}
				h = NewWorld(t, 1, policy).Nodes[0]
				var want int64
				for i, s := range c.steps {
					s(t, h)
					want += c.want[i]
				}
				if got := flushUsage(h); got != want {
					t.Errorf("all in one flush %d, want %d", got, want)
				}
			})
		}
	}
}

// A hold counts once in the cluster, whichever node ends it.
func TestUsageOfAHoldThatAnotherNodeEnds(t *testing.T) {
	for _, late := range []bool{false, true} {
		w := NewWorld(t, 2, slow(10_000))
		a, b := w.Nodes[0], w.Nodes[1]
		v := openHold(a, "bot", 1000, time.Minute)
		atA, atB := flushUsage(a, b), int64(0)
		if late {
			w.Pass(time.Minute)
			w.TickHolds()
			atA += flushUsage(a, b)
			if atA != 1000 {
				t.Errorf("the issuer counts %d of the expired hold, want 1000", atA)
			}
		}
		if _, err := settleHold(b, v.ID, 28, true); err != nil {
			t.Fatal(err)
		}
		atB += flushUsage(b, a)
		atA += flushUsage(a, b)
		w.Agree()
		if atA != 0 || atB != 28 {
			t.Errorf("late %v: the issuer counts %d, the other node %d; want 0 and 28", late, atA, atB)
		}
	}
}

// The sidecar settles each call without waiting for the disk. An fsync for each would double its CPU time.
func TestASettlementRequestsNoFlush(t *testing.T) {
	h := NewWorld(t, 1, PerHour(100)).Nodes[0]
	open := openHold(h, "bot", 10, time.Minute)
	select {
	case <-h.Node.FlushRequests():
	default:
	}
	usage := &rating.Event{Model: "m", Usage: rating.Usage{InputTokens: 5, Requests: 1}}
	_, wait, err := h.Holds.Settle(h.World.Now, &hold.Settlement{Tenant: "default", ID: open.ID, Used: 5 * Token, Final: true, Usage: usage})
	if err != nil || wait.None() || len(h.Node.FlushRequests()) > 0 {
		t.Errorf("generation %d, %d requests for a flush, %v", wait, len(h.Node.FlushRequests()), err)
	}
}

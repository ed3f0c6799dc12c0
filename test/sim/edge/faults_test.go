package edge

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/edge"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/control"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/replicatest"
)

// Requests and answers are lost or late, and links break. No full node loses its memory, so the totals must be exact in the end.
func TestTotalsAreExactWhateverTheNetworkLoses(t *testing.T) {
	withdrawn := false
	for seed := uint64(1); seed <= *schedules; seed++ {
		w := newWorld(t, seed, replicatest.PerHour(1_000_000))
		w.start(4)
		type link struct {
			e *edgeNode
			f *fullNode
		}
		broken := map[link]fate{}
		w.fate = func(e *edgeNode, f *fullNode) fate {
			if w.rng.IntN(30) == 0 {
				return fate(w.rng.IntN(5))
			}
			return broken[link{e, f}]
		}
		w.run(40*time.Second, func() {
			w.offer("a", 100)
			if w.rng.IntN(100) == 0 {
				broken[link{w.edges[w.rng.IntN(4)], w.full[w.rng.IntN(3)]}] = fate(max(w.rng.IntN(8)-3, 0))
			}
		})
		w.fate = func(*edgeNode, *fullNode) fate { return delivered }
		w.run(12*time.Second, nil)
		for _, f := range w.full {
			if got := w.net(f, "a"); got != w.admitted["a"] {
				t.Fatalf("seed %d: node %s has %d tokens, but %d were admitted", seed, f.ID, got, w.admitted["a"])
			}
		}
		withdrawn = withdrawn || w.full[0].View("a").Total.Refunded.Lo > 0
	}
	if !withdrawn {
		t.Error("no report was withdrawn")
	}
}

// A home that crashes loses what it has not flushed, and books a report again whose answer it did not send.
func TestALostHomeCostsOneIntervalAtMost(t *testing.T) {
	const rate = 1000
	for seed := uint64(1); seed <= *schedules; seed++ {
		w := newWorld(t, seed, replicatest.PerHour(1_000_000))
		w.put(monthly("limited", 3000))
		w.start(9)
		load := func() { w.offer("a", rate); w.offer("limited", rate) }
		w.run(2500*time.Millisecond+time.Duration(w.rng.IntN(interval))*step, load)
		lost := w.full[w.edges[0].Home().Node-1]
		lost.down = true
		w.run(2*time.Second, load)
		lost.Crash()
		lost.down = false
		w.run(time.Second, nil)
		w.Settle()
		if off := w.net(lost, "a") - w.admitted["a"]; max(off, -off) > rate/10+30 {
			t.Errorf("seed %d: the total is off by %d", seed, off)
		}
		// The edge nodes of that home need two attempts and a greeting to find another one.
		if got, most := w.admitted["limited"], 3300+rate*(staleness+600*time.Millisecond).Seconds(); got < 3000 || float64(got) > most {
			t.Errorf("seed %d: %d tokens of 3000 were admitted", seed, got)
		}
	}
}

func TestACutOffEdgeNodeContinuesWithinItsBound(t *testing.T) {
	w := newWorld(t, 1, refilling("default", 100, 1))
	w.put(monthly("budget", 100))
	nodes := w.start(2)
	cut := nodes[0]
	w.run(time.Second, nil)
	w.take(nodes[1], "rate", 60)
	w.take(nodes[1], "budget", 60)
	w.run(time.Second, nil)
	w.fate = func(e *edgeNode, _ *fullNode) fate {
		if e == cut {
			return requestLost
		}
		return delivered
	}
	_, _, err := w.full[0].Buckets.Stops.Stop(w.Now, "default", control.Stop{Agent: "stopped"})
	w.must(err)
	_, _, err = w.full[0].Buckets.Refund(w.Now, request("budget", 60), nil)
	w.must(err)
	w.run(3*grace, func() { w.take(cut, "rate", 1); w.take(cut, "budget", 1) })
	if got := w.admitted["rate"] - 60; got < 95 || got > 41+int64(grace.Seconds()) {
		t.Errorf("it has admitted %d tokens, want its level of 41 and the refill of the grace", got)
	}
	if got := w.admitted["budget"] - 60; got != 40 {
		t.Errorf("it has admitted %d tokens of the budget, want the 40 that it knew of", got)
	}
	w.fate = func(*edgeNode, *fullNode) fate { return delivered }
	w.run(5*time.Second, nil)
	if got := w.net(w.full[1], "rate"); got != w.admitted["rate"] {
		t.Errorf("the full nodes have %d of %d tokens", got, w.admitted["rate"])
	}
	if w.take(cut, "stopped", 1) || !w.take(cut, "budget", 60) || w.forwarded["budget"] > 0 {
		t.Error("the edge node has not caught up")
	}
}

// No home has a notice that takes back the one which the edge node received earlier.
func TestAnotherHomeEndsOutdatedNotices(t *testing.T) {
	w := newWorld(t, 1, monthly("default", 100))
	e := w.start(1)[0]
	w.full[0].Take("a", 100)
	w.run(time.Second, nil)
	w.fate = func(*edgeNode, *fullNode) fate { return refused }
	w.run(time.Second, nil)
	_, _, err := w.full[0].Buckets.Refund(w.Now, request("a", 100), nil)
	w.must(err)
	w.Settle()
	for _, f := range w.full {
		f.Crash()
	}
	w.fate = func(*edgeNode, *fullNode) fate { return delivered }
	w.run(time.Second, nil)
	if !w.take(e, "a", 90) {
		t.Error("the refund has not reached the edge node")
	}
}

func TestAnEdgeNodeLoadsAndFollowsALargeConfiguration(t *testing.T) {
	w := newWorld(t, 1, replicatest.PerHour(100))
	early := w.start(1)[0]
	const resets = 20_000 // more than one answer carries, and more than a home keeps
	for i := range resets {
		_, err := w.full[0].Buckets.Epochs.ResetOwn(w.Now, "default", fmt.Sprint("a", i))
		w.must(err)
	}
	_, _, err := w.full[0].Buckets.Stops.Stop(w.Now, "default", control.Stop{Agent: "stopped"})
	w.must(err)
	w.run(time.Second, nil)
	for _, e := range []*edgeNode{early, w.start(1)[0]} {
		if w.take(e, "stopped", 1) {
			t.Error("a stop is missing")
		}
		for i := range resets {
			if e.Replica().Buckets.Epochs.LastReset("default", fmt.Sprint("a", i), ownRule) == 0 {
				t.Fatalf("reset %d is missing", i)
			}
		}
	}
}

// A home that has no room for another process refuses it. It does not forget a process that may repeat its report.
func TestTheBoundOnProcessesBooksNoReportTwice(t *testing.T) {
	w := newWorld(t, 1, replicatest.PerHour(1000))
	f := w.full[0]
	key := crdt.BucketKey{Tenant: "default", Agent: "a"}.Encode()
	report := &edge.Report{Session: 1, Number: 1, Follows: true, Changes: []bucket.Admitted{{Key: key, Amount: 7 * ratelimit.Token}}}
	_, err := f.home.Answer(w.Now, report)
	w.must(err)
	w.Pass(time.Second)
	for session := uint64(2); session <= 5000; session++ {
		_, err := f.home.Answer(w.Now, &edge.Report{Session: session, Number: 1})
		if errors.Is(err, errkind.Unavailable) != (session > 4096) {
			t.Fatalf("process %d: %v", session, err)
		}
	}
	_, err = f.home.Answer(w.Now, report)
	w.must(err)
	if got := w.net(f, "a"); got != 7 {
		t.Errorf("the home counts %d tokens, want 7", got)
	}
}

package bucket_test

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

// newCrampedWorld is newStrictWorld with nodes that keep no unused bucket in memory.
func newCrampedWorld(t *testing.T, n int, p ratelimit.Policy) *strictWorld {
	w := &strictWorld{World: NewWorld(t, n, PerHour(1))}
	for _, h := range w.Nodes {
		h.Configure(func(o *replica.Options) { o.ResidentCells = 1 })
		h.Buckets.Requests.Enable()
	}
	w.agree()
	w.Nodes[0].Limit(p)
	w.Settle()
	return w
}

// evict lets a second pass, after which no node has the bucket of an agent in memory.
func (w *strictWorld) evict(agent string) {
	w.T.Helper()
	for _, h := range w.Nodes {
		w.tokens(h, "other", 1)
		w.tokens(h, "another", 1)
	}
	w.Settle()
	w.Pass(time.Second)
	w.Settle()
	for _, h := range w.Nodes {
		if h.Buckets.Resident("default\x00" + agent + "\x00\x00") {
			w.T.Fatalf("node %d keeps %s in memory", h.ID, agent)
		}
	}
}

func TestAStrictBucketReturnsFromTheDiskAsItWas(t *testing.T) {
	for name, before := range map[string]func(*strictWorld){
		"new node":       func(*strictWorld) {},
		"restarted node": func(w *strictWorld) { w.restart(w.Nodes[0]) },
	} {
		for _, jump := range []time.Duration{0, time.Hour, -time.Hour} {
			t.Run(name+", wall clock jumps by "+jump.String(), func(t *testing.T) {
				w := newCrampedWorld(t, 1, strictPerMinute(60))
				before(w)
				w.Pass(30 * time.Second)
				w.tokens(w.Nodes[0], "a", 40)
				w.evict("a")
				w.Pass(9 * time.Second)
				w.Now.Wall += jump.Milliseconds()
				if got := w.admitAll(w.Nodes[0], "a"); got != 30 {
					t.Errorf("%d tokens, want the 20 that were left and the refill of 10 s", got)
				}
			})
		}
	}
}

func TestEvictedStrictTokensMoveWithTheirCapacity(t *testing.T) {
	w := newCrampedWorld(t, 3, strictPerDay(600))
	leaver := w.Nodes[2]
	w.tokens(leaver, "early", 70)
	w.evict("early")
	// This bucket is used and evicted after the scan of the store.
	if err := leaver.Buckets.Handover.FindPartlyFilled(w.Now); err != nil {
		t.Fatal(err)
	}
	w.tokens(leaver, "late", 90)
	w.Settle()
	w.Pass(time.Second)
	leaver.Flush()
	if leaver.Buckets.Resident("default\x00late\x00\x00") || leaver.Buckets.Resident("default\x00early\x00\x00") {
		t.Fatal("a bucket stays in memory")
	}
	if !leaver.Rights.Leave(w.Now, true) {
		t.Fatal("the node cannot leave the roster")
	}
	w.tickRights()
	w.tickRights()
	w.stop(leaver, false)
	w.wantAdmitted("early", 530)
	w.wantAdmitted("late", 510)
}

func TestAnEvictedStrictBucketBecomesEventualWithItsLevel(t *testing.T) {
	p := strictPerDay(600)
	w := newCrampedWorld(t, 3, p)
	for _, h := range w.Nodes {
		w.tokens(h, "a", 50)
	}
	w.evict("a")
	p.Mode = ""
	w.Nodes[0].Limit(p)
	if got := w.admitAll(w.Nodes[0], "a"); got != 450 {
		t.Errorf("%d tokens are left of 600 after 150", got)
	}
}

// The refill has replaced 50 of the 60 tokens of the hold, so only 10 may return.
func TestEvictionKeepsWhatTheRefillHasReplacedOfAHold(t *testing.T) {
	for _, mode := range []string{ratelimit.ModeStrict, ""} {
		p := strictPerMinute(60)
		p.Mode = mode
		w := newCrampedWorld(t, 1, p)
		h := w.Nodes[0]
		id, _ := w.openHold(h, hold.Request{Request: ratelimit.Request{Agent: "a", Tokens: 60 * Token}})
		w.Pass(50 * time.Second)
		w.tokens(h, "a", 50)
		w.evict("a")
		if _, _, err := h.Holds.Cancel(w.Now, "default", id); err != nil {
			t.Fatal(err)
		}
		if got := w.admitAll(h, "a"); got != 11 {
			t.Errorf("mode %q: %d tokens, want 10 and the refill of a second", mode, got)
		}
	}
}

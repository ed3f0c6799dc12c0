package bucket_test

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/control"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

// waive turns enforcement off for a minute.
func waive(h *Host, policy string) {
	now := h.World.Now
	waiver := control.Waiver{Policy: policy, Also: []string{control.WaiveStrict}, Since: now.Wall, Until: now.Wall + 60_000}
	if _, err := h.Buckets.Waivers.Put(now, "default", []control.Waiver{waiver}); err != nil {
		h.World.T.Fatal(err)
	}
}

func TestTheEndOfAWaiverFillsAStoredBucketOnce(t *testing.T) {
	strict, eventual := strictPerMinute(10), strictPerMinute(10)
	strict.IntervalSeconds = ratelimit.Whole(3600)
	strict.Durability = ratelimit.Sync
	eventual.IntervalSeconds, eventual.Mode = strict.IntervalSeconds, ""
	policies := map[string]ratelimit.Policy{
		"strict": strict, "token bucket": eventual, "fixed window": fixedWindow(10, 86400), "sliding window": slidingWindow(10, 3600),
	}
	for name, p := range policies {
		for _, pause := range []time.Duration{2 * time.Minute, 30 * 24 * time.Hour} {
			for _, restarts := range []bool{false, true} {
				w := newCrampedWorld(t, 1, p)
				h := w.Nodes[0]
				waive(h, control.AllPolicies)
				for range 2000 {
					w.tokens(h, "x", 10)
				}
				w.evict("x")
				w.Pass(pause)
				if restarts {
					w.restart(h)
				}
				h.Buckets.Waivers.EndDue(w.Now)
				first := w.admitAll(h, "x")
				w.evict("x")
				if again := w.admitAll(h, "x"); first != 10 || again != 0 {
					t.Errorf("%s after %v, restart %t: %d tokens and then %d, want 10 and 0", name, pause, restarts, first, again)
				}
			}
		}
	}
}

func TestTheEndOfAWaiverDoesNotRepeatAnEarlierOneOfAnotherPolicy(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	h.Limit(slidingWindow(10, 3600))
	waive(h, "x")
	w.Pass(time.Minute)
	h.Buckets.Waivers.EndDue(w.Now)
	w.Pass(24 * time.Hour)
	drainWindow(h)
	waive(h, "another")
	w.Pass(time.Minute)
	h.Buckets.Waivers.EndDue(w.Now)
	if got := drainWindow(h); got != 0 {
		t.Errorf("the window has %d tokens again", got)
	}
}

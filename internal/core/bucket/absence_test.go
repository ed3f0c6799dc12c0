package bucket_test

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

func botPolicy(perSecond int64) ratelimit.Policy {
	return ratelimit.Policy{Name: "bot", Capacity: 20, RefillRate: ratelimit.Whole(perSecond), IntervalSeconds: ratelimit.Whole(1)}
}

// missAMinute lets the agent take five tokens a second under a policy that the third node has not
// received. That node then restarts after a crash, and merges the rows, but not the policy.
func missAMinute(t *testing.T, known, missed ratelimit.Policy) (w *World, returned *Host) {
	t.Helper()
	w = NewWorld(t, 3, PerHour(1))
	admin, busy, returned := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	admin.Limit(known)
	w.Settle()
	admin.Limit(missed)
	admin.FlushTo(busy)
	for range 60 {
		w.Pass(time.Second)
		if !busy.Take("bot", 5) {
			t.Fatal("the agent is denied within its rate")
		}
	}
	returned.Crash()
	returned.Peers.BeginCatchUp(w.Now)
	busy.FlushTo(returned)
	if got := returned.Consumed("bot"); got != 300 {
		t.Fatalf("%d tokens have arrived, want 300", got)
	}
	return w, returned
}

func TestARateThatWasRaisedDuringAnAbsenceRepaysTheMissedRows(t *testing.T) {
	w, returned := missAMinute(t, botPolicy(1), botPolicy(10))
	returned.Pull(w.Nodes[0])
	if got := returned.Level("bot"); got < 15*Token {
		t.Errorf("the level is %d, want at least the 15 tokens that the peer has", got)
	}
}

func TestARateThatIsRaisedAfterTheCatchUpRepaysNothing(t *testing.T) {
	w, returned := missAMinute(t, botPolicy(1), botPolicy(10))
	if _, err := returned.Peers.Resume(w.Now); err != nil {
		t.Fatal(err)
	}
	w.Pass(time.Millisecond)
	returned.Limit(botPolicy(20))
	if got := returned.Level("bot"); got >= 0 {
		t.Errorf("the level is %d, want a debt", got)
	}
}

func TestAnUnknownAdaptiveRateLeavesNoDebtAfterAnAbsence(t *testing.T) {
	adaptive := botPolicy(1)
	adaptive.MaxRate = ratelimit.Whole(10)
	_, returned := missAMinute(t, adaptive, botPolicy(10))
	if got := returned.Level("bot"); got != 0 {
		t.Errorf("the level is %d, want 0", got)
	}
}

package bucket_test

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

// A refund returns only what was taken, also at a node that has restarted since the floor
// cut the debt off.
func TestNodesAgreeOnALevelAtTheFloorAfterARestart(t *testing.T) {
	w := NewWorld(t, 2, PerHour(100))
	a, b := w.Nodes[0], w.Nodes[1]
	p := PerHour(10)
	p.Name, p.Terms = "bot", ratelimit.Terms{OnExhaustion: ratelimit.ExhaustionFlag}
	a.Limit(p)
	w.Settle()
	out, err := a.Holds.Open(w.Now, &hold.Request{TTL: time.Hour, Request: ratelimit.Request{Tenant: "default", Agent: "bot", Tokens: 300 * Token}})
	if err != nil || !out.Decision.Allowed {
		t.Fatal(out, err)
	}
	w.Settle()
	b.Flush()
	b.Crash()
	w.Settle()
	if _, _, err := a.Holds.Settle(w.Now, &hold.Settlement{Tenant: "default", ID: out.Hold.ID, Used: 220 * Token, Final: true}); err != nil {
		t.Fatal(err)
	}
	w.Settle()
	if x, y := a.Level("bot"), b.Level("bot"); x != y || x != -10*Token {
		t.Errorf("levels %d and %d, want -10 tokens at both", x, y)
	}
}

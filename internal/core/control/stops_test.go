package control_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/control"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

// callAndHold returns the decisions about a call for n tokens, and about a hold.
func callAndHold(h *Host, agent string, n int64) [2]ratelimit.Decision {
	h.World.T.Helper()
	var out bucket.Outcome
	q := ratelimit.Request{Tenant: "default", Agent: agent, Tokens: n * Token}
	if err := h.Buckets.Consume(h.World.Now, &q, &out); err != nil {
		h.World.T.Fatal(err)
	}
	held, err := h.Holds.Open(h.World.Now, &hold.Request{Request: q})
	if err != nil {
		h.World.T.Fatal(err)
	}
	return [2]ratelimit.Decision{out.Decision, held.Decision}
}

func stopped(h *Host, agent, reason string) {
	h.World.T.Helper()
	for _, n := range []int64{0, 1} {
		for _, d := range callAndHold(h, agent, n) {
			if d.Allowed || d.Reason != reason || d.RetryAfter <= 0 {
				h.World.T.Errorf("%d tokens of %s at n%d: %+v, want a denial because of %q", n, agent, h.ID, d, reason)
			}
		}
	}
}

func TestAStopPrecedesAllLimitsOnAllNodes(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	if _, _, err := a.Buckets.Stops.Stop(w.Now, "default", control.Stop{Agent: "bot", Reason: "loops"}); err != nil {
		t.Fatal(err)
	}
	stopped(a, "bot", "loops") // at once, before anything is on the disk
	if !b.Take("bot", 1) || !a.Take("bot-2", 1) {
		t.Error("only the stopped agent is denied, where the stop is known")
	}
	a.FlushTo(b)
	stopped(b, "bot", "loops")
	b.Flush()
	b.Crash()
	stopped(b, "bot", "loops")

	batch := []ratelimit.Request{{Tenant: "default", Agent: "other", Tokens: Token}, {Tenant: "default", Agent: "bot", Tokens: Token}}
	outs := make([]bucket.Outcome, 2)
	if got, err := b.Buckets.ConsumeBatch(w.Now, batch, false, nil, outs); err != nil || got.Allowed || !outs[0].Decision.Allowed || outs[1].Decision.Reason != "loops" {
		t.Errorf("a batch: %+v %+v %v", got, outs, err)
	}
	if got, err := b.Buckets.ConsumeBatch(w.Now, batch, true, nil, outs); err != nil || got.Allowed || got.Binding != 1 || outs[0].Decision.Allowed || outs[0].Decision.RetryAfter != 0 || outs[1].Decision.Reason != "loops" {
		t.Errorf("an atomic batch: %+v %+v %v", got, outs, err)
	}
	if got := b.Consumed("other"); got != 1 {
		t.Errorf("the atomic batch took tokens: %d", got)
	}

	if _, err := b.Buckets.Stops.Resume(w.Now, "default", "bot"); err != nil {
		t.Fatal(err)
	}
	b.FlushTo(a)
	if !a.Take("bot", 1) || !b.Take("bot", 1) {
		t.Error("a resumed agent is denied")
	}
}

func TestAPatternStopsAllAgentsThatItMatches(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	a := w.Nodes[0]
	for pattern, reason := range map[string]string{"team-*": "audit", "team-1": "loops"} {
		if _, _, err := a.Buckets.Stops.Stop(w.Now, "default", control.Stop{Agent: pattern, Reason: reason}); err != nil {
			t.Fatal(err)
		}
	}
	stopped(a, "team-1", "loops")
	stopped(a, "team-2", "audit")
	if s := a.Buckets.Stops.Of("acme", "team-1"); s != nil {
		t.Errorf("the agent of another tenant is stopped: %+v", s)
	}
	if _, err := a.Buckets.Stops.Resume(w.Now, "default", "team-2"); !errors.Is(err, errkind.NotFound) || !strings.Contains(err.Error(), `"team-*"`) {
		t.Errorf("%v, want an error that names the pattern", err)
	}
	if list := a.Buckets.Stops.List("default", "", "", 10); len(list) != 2 || list[0].Agent != "team-*" || list[1].At != w.Now.Wall {
		t.Errorf("%+v", list)
	}
	for _, name := range []string{"team-1", "team-*"} {
		if _, err := a.Buckets.Stops.Resume(w.Now, "default", name); err != nil {
			t.Fatal(err)
		}
	}
	if a.Buckets.Stops.Any() {
		t.Error("calls must not look for stops if there are none")
	}
}

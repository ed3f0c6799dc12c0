package node

import (
	"net/http"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/test/virtual"
)

// An agent learns everywhere why it is stopped. What it has already used still counts.
func TestAnAgentIsStoppedOnAllNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := budgetedTrio(t)
		a, b := nodes[0], nodes[1]
		held := openHold(t, b, map[string]any{"tokens": 100})
		status, stop := call[wire.Stop](t, http.MethodPost, a.HTTPAddr(), "/v1/agents/bot/stop", wire.StopRequest{Reason: "loops"})
		if status != http.StatusOK || stop.Agent != "bot" || stop.Reason != "loops" || stop.StoppedAt == 0 {
			t.Fatalf("%d %+v", status, stop)
		}
		for _, n := range nodes {
			eventually(t, n.Name()+" knows the stop", func() bool {
				_, a := call[wire.Agent](t, http.MethodGet, n.HTTPAddr(), "/v1/agents/bot", nil)
				return a.Stopped != nil
			})
			status, d := call[wire.Denial](t, http.MethodPost, n.HTTPAddr(), "/v1/agents/bot/consume", map[string]int64{"tokens": 1})
			if status != http.StatusTooManyRequests || d.Reason != "loops" || d.Detail != "the agent is stopped: loops" {
				t.Errorf("%s: %d %+v", n.Name(), status, d)
			}
		}
		status, denied := call[wire.Denial](t, http.MethodPost, b.HTTPAddr(), "/v1/agents/bot/reservations", map[string]any{"tokens": 1})
		if status != http.StatusTooManyRequests || denied.Reason != "loops" || denied.Detail != "the agent is stopped: loops" {
			t.Errorf("a hold: %d %+v", status, denied)
		}
		if status, settled := settleAt(t, b, held.ID, map[string]any{"tokens": 130}); status != http.StatusOK || settled.Charged != 130 {
			t.Errorf("the settlement: %d %+v", status, settled)
		}
		_, x := call[wire.Explanation](t, http.MethodGet, b.HTTPAddr(), "/v1/agents/bot/explain?tokens=1", nil)
		if x.State.Stopped == nil || x.State.WouldAllow == nil || *x.State.WouldAllow || len(x.Why) == 0 {
			t.Errorf("%+v", x)
		}
		if status, _ := call[wire.ResumeResponse](t, http.MethodPost, b.HTTPAddr(), "/v1/agents/bot/resume", nil); status != http.StatusOK {
			t.Errorf("resume: %d", status)
		}
		eventually(t, "the agent continues", func() bool { return consume(t, a, "bot", 1) })
	})
}

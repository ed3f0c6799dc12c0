package service

import (
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
)

func (u restUser) openHold(body any) wire.HoldGranted {
	u.t.Helper()
	status, held := call[wire.HoldGranted](u, "POST", "/v1/agents/bot/reservations", body)
	if status != http.StatusCreated {
		u.t.Fatalf("hold %v: %d %+v", body, status, held)
	}
	return held
}

func (u restUser) settleHold(id string, body any) (int, wire.SettleResponse) {
	u.t.Helper()
	return call[wire.SettleResponse](u, "POST", "/v1/reservations/"+id+"/settle", body)
}

// IDs that no node created are rejected at once, in any form.
func TestUnknownHolds(t *testing.T) {
	u := newRestUser(t)
	id := u.openHold(map[string]any{"tokens": 1}).ID
	for _, id := range []string{"x", strings.Repeat("0", 29), id[:28] + "4", strings.ToUpper(id), "%2e%2e", strings.Repeat("z", 128), "caf%C3%A9"} {
		u.send(http.StatusNotFound, "GET reservations/"+id, "")
		u.send(http.StatusNotFound, "DELETE reservations/"+id, "")
		u.send(http.StatusNotFound, "POST reservations/"+id+"/settle", `{"tokens":1}`)
	}
	if p := u.send(http.StatusBadRequest, "GET agents/bot/reservations?after=x", ""); p["field"] != "after" {
		t.Errorf("a page after nonsense: %v", p)
	}
	if p := u.send(http.StatusBadRequest, "POST agents/bot/reservations", `{"tokens":1001}`); p["field"] != "tokens" {
		t.Errorf("more than the capacity: %v", p)
	}
}

// The first holds have the size of the bound; later ones follow the settled amounts.
func TestHoldsAreSizedByWhatWasSettled(t *testing.T) {
	u := newRestUser(t)
	ask := map[string]any{"estimate": "auto", "model": "gpt-4", "input_tokens": 10, "max_tokens": 200}
	for i := range 20 {
		h := u.openHold(ask)
		if h.Tokens != 210 || h.Estimate == nil || h.Estimate.Source != "max_tokens" || h.Estimate.Coverage != nil {
			t.Fatalf("hold %d: %+v", i, h)
		}
		if status, got := u.settleHold(h.ID, map[string]any{"tokens": 15}); status != http.StatusOK || got.Returned != 195 {
			t.Fatalf("settlement %d: %d %+v", i, status, got)
		}
	}
	h := u.openHold(ask)
	if h.Tokens != 15 || h.Estimate.Source != "agent" || h.Estimate.Samples != 20 || *h.Estimate.Coverage != 1 {
		t.Errorf("%+v %+v", h, h.Estimate)
	}
	usage := map[string]any{"model": "gpt-4", "input_tokens": 10, "output_tokens": 9}
	status, got := u.settleHold(h.ID, map[string]any{"usage": usage})
	if status != http.StatusOK || got.Used != 19 || got.Overrun != 4 || got.Usage == nil || got.Usage.EventID != h.ID {
		t.Errorf("%d %+v %+v", status, got, got.Usage)
	}
}

// What an open hold of a stopped agent reports still counts, and the agent learns that it has to end the call.
func TestAnOpenHoldLearnsOfTheStop(t *testing.T) {
	u := newRestUser(t)
	held := u.openHold(map[string]any{"tokens": 100})
	u.send(http.StatusOK, "POST agents/bot/stop", "")
	problem := u.send(http.StatusTooManyRequests, "POST reservations/"+held.ID+"/settle", `{"tokens":120,"final":false}`)
	if detail, _ := problem["detail"].(string); detail == "" {
		t.Errorf("an interim report: %v", problem)
	}
	if _, a := call[wire.Agent](u, "GET", "/v1/agents/bot", nil); a.Consumed-a.Refunded != 120 {
		t.Errorf("%d tokens are consumed, want the 120 of the interim report", a.Consumed-a.Refunded)
	}
	if status, settled := u.settleHold(held.ID, map[string]any{"tokens": 130}); status != http.StatusOK || settled.Charged != 130 {
		t.Errorf("the settlement: %d %+v", status, settled)
	}
}

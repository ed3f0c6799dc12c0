package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/test/virtual"
)

func sharedReservation(agent, key, body string) wire.SharedCall {
	return wire.SharedCall{Path: "/v1/agents/" + agent + "/reservations", Key: key, Body: json.RawMessage(body)}
}

func sharedSettlement(id, body string) wire.SharedCall {
	return wire.SharedCall{Path: "/v1/reservations/" + id + "/settle", Body: json.RawMessage(body)}
}

func share(t *testing.T, n *Node, calls ...wire.SharedCall) []wire.SharedResult {
	t.Helper()
	status, answer := call[wire.SharedResponse](t, http.MethodPost, n.HTTPAddr(), "/v1/hold-batch", wire.SharedRequest{Calls: calls})
	if status != http.StatusOK || len(answer.Results) != len(calls) {
		t.Fatalf("status %d and %d results for %d calls", status, len(answer.Results), len(calls))
	}
	return answer.Results
}

func grantOf(t *testing.T, r wire.SharedResult) (granted wire.HoldGranted) {
	t.Helper()
	if err := json.Unmarshal(r.Body, &granted); err != nil || r.Status != http.StatusCreated {
		t.Fatalf("status %d, %s: %v", r.Status, r.Body, err)
	}
	return granted
}

const tenADay = `"capacity":10,"refill_rate":1,"interval_seconds":86400`

func TestNoSharedCallFailsOrDelaysAnother(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := openReady(t, peered(t, "a"))
		putJSON(t, n, "/v1/policies/bot", `{`+tenADay+`}`)
		putJSON(t, n, "/v1/policies/exact", `{`+tenADay+`,"mode":"strict"}`)
		putJSON(t, n, "/v1/policies/synced", `{`+tenADay+`,"durability":"sync"}`)
		open := grantOf(t, share(t, n, sharedReservation("bot", "clawd-retry:0", `{"tokens":2}`))[0])
		deferred := []wire.SharedCall{
			sharedReservation("exact", "clawd-retry:1", `{"tokens":1}`),
			sharedReservation("synced", "clawd-retry:2", `{"tokens":1}`),
			sharedReservation("bot", "clawd-retry:3", `{"tokens":-1}`),
			sharedReservation("bot", "clawd-retry:4", `{"tokens":11}`),
			sharedReservation("bot", "clawd-retry:0", `{"tokens":2}`), // a repetition
			sharedReservation("bot", "a-key-of-the-program", `{"tokens":1}`),
			sharedReservation("bot", "", `{"tokens":1}`),
			sharedSettlement(open.ID, `{"tokens":1,"final":false}`),
			sharedSettlement(open.ID, `{"tokens":1,"agent":"another"}`),
			sharedSettlement("unknown", `{"tokens":1}`),
			{Path: "/v1/agents/bot/reset", Body: json.RawMessage(`{}`)},
		}
		results := share(t, n, append(deferred,
			sharedReservation("bot", "clawd-retry:5", `{"tokens":7}`), sharedReservation("bot", "clawd-retry:6", `{"tokens":7}`))...)
		for i, c := range deferred {
			if !results[i].Deferred {
				t.Errorf("%s %s got %d %s", c.Path, c.Body, results[i].Status, results[i].Body)
			}
		}
		allowed, denied := results[len(deferred)], results[len(deferred)+1]
		if left := grantOf(t, allowed).Remaining; left != 1 || !strings.Contains(allowed.RateLimit, ";r=1;") {
			t.Errorf("%d tokens remain, want 1; the field is %s", left, allowed.RateLimit)
		}
		if denied.Status != http.StatusTooManyRequests || !strings.Contains(string(denied.Body), `"allowed":false`) {
			t.Errorf("the second reservation of 7 got %d %s", denied.Status, denied.Body)
		}
		if taken := consumed(t, n, "exact") + consumed(t, n, "synced"); taken != 0 {
			t.Errorf("the deferred reservations have taken %d tokens", taken)
		}
	})
}

func TestASharedSettlementIsOnDiskWhenItIsAnsweredAndCountsOnce(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		a := nodes[0]
		const usage = `{"agent":"bot","usage":{"model":"m","input_tokens":3,"output_tokens":3}}`
		var settlements []wire.SharedCall
		for i := range 3 {
			granted := grantOf(t, share(t, a, sharedReservation("bot", fmt.Sprint("clawd-retry:", i), `{"tokens":5}`))[0])
			settlements = append(settlements, sharedSettlement(granted.ID, usage))
		}
		agree(t, nodes...)
		before := a.replica.Node.Durable()
		for _, r := range share(t, a, settlements...) {
			if r.Status != http.StatusOK {
				t.Fatalf("%+v", r)
			}
		}
		if flushes := a.replica.Node.Durable() - before; flushes != 1 {
			t.Errorf("three settlements were answered after %d flushes, want 1", flushes)
		}
		agree(t, nodes...)
		share(t, nodes[1], settlements...)
		postOK(t, nodes[2], settlements[0].Path, settlements[0].Body)
		agree(t, nodes...)
		_, bill := call[wire.Statement](t, http.MethodGet, nodes[2].HTTPAddr(), "/v1/agents/bot/usage", nil)
		if got := consumed(t, nodes[2], "bot"); got != 18 || len(bill.Items) != 1 || bill.Items[0].InputTokens != 9 {
			t.Errorf("%d tokens count, want 18, and the bill has %+v, want 9 input tokens", got, bill.Items)
		}
	})
}

func TestAnEdgeNodeForwardsSharedCalls(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := openReady(t, peered(t, "a"))
		edge := openReady(t, asEdge(t, "e", a))
		granted := grantOf(t, share(t, edge, sharedReservation("bot", "clawd-retry:1", `{"tokens":5}`))[0])
		postOK(t, a, "/v1/reservations/"+granted.ID+"/settle", json.RawMessage(`{"tokens":2}`))
	})
}

func TestSharedCallsStayInTheScopeOfTheirKey(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		g.furnish()
		request, _ := json.Marshal(wire.SharedRequest{Calls: []wire.SharedCall{
			sharedReservation("mine", "clawd-retry:1", `{"tokens":1}`),
			sharedReservation("shared", "clawd-retry:2", `{"tokens":1}`),
			sharedReservation("mine", "clawd-retry:3", `{"tokens":1,"sidecar":true}`),
			sharedSettlement(g.hold, `{"tokens":0}`),
			sharedSettlement(g.hold, `{"tokens":0,"agent":"mine"}`),
			sharedSettlement(g.hold, `{"tokens":0,"agent":"shared"}`),
		}})
		var answer wire.SharedResponse
		g.expect(http.StatusOK, "POST", "/v1/hold-batch", string(request), g.bound(access.Agent).Key, &answer)
		for i, r := range answer.Results {
			if r.Deferred != (i > 0) {
				t.Errorf("call %d got %d %s", i, r.Status, r.Body)
			}
		}
	})
}

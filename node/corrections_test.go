package node

import (
	"net/http"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/test/virtual"
)

// A price of 2500 instead of 2.50 dollars uses up the budget of a month. The operator corrects it at another node, and the agent
// continues.
func TestAWrongPriceIsCorrected(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, peered(t, "a"))
		b := open(t, peered(t, "b", a))
		waitReady(t, a, b)
		meet(t, a, b)
		do := func(n *Node, method, path string, body any) {
			t.Helper()
			if status, answer := call[map[string]any](t, method, n.HTTPAddr(), path, body); status >= 300 {
				t.Fatalf("%s %s: %d %v", method, path, status, answer)
			}
		}
		do(a, http.MethodPut, "/v1/prices/m", map[string]any{"currency": "USD", "input_per_million": "2500"})
		do(a, http.MethodPut, "/v1/policies/buyer", map[string]any{"limits": []any{
			map[string]any{"name": "spend", "unit": "money", "capacity": "10", "window": map[string]any{"unit": "month"}},
		}})
		do(a, http.MethodPost, "/v1/usage", map[string]any{"event_id": "call-1", "agent": "buyer", "model": "m", "input_tokens": 20_000, "consume": true})
		do(a, http.MethodPost, "/v1/usage", map[string]any{"event_id": "call-2", "agent": "buyer", "model": "m", "input_tokens": 1_000_000, "consume": true})
		allowed := func(n *Node) bool {
			status, _ := call[map[string]any](t, http.MethodPost, n.HTTPAddr(), "/v1/agents/buyer/consume", map[string]any{"amounts": map[string]any{"money": "1"}})
			return status == http.StatusOK
		}
		eventually(t, "b denies the agent", func() bool { return !allowed(b) })
		do(b, http.MethodPost, "/v1/prices/m/corrections", map[string]any{"reason": "typing error", "input_per_million": "2.50"})
		do(b, http.MethodPost, "/v1/usage/corrections", map[string]any{"event_id": "call-2", "reason": "test run", "void": true})
		for _, n := range []*Node{a, b} {
			eventually(t, n.Name()+" allows the agent", func() bool { return allowed(n) })
			var s wire.Statement
			eventually(t, n.Name()+" bills the correct amount", func() bool {
				_, s = call[wire.Statement](t, http.MethodGet, n.HTTPAddr(), "/v1/agents/buyer/usage", nil)
				return s.Total == 50_000_000 && len(s.Corrections) == 2
			})
			price, event := s.Corrections[0], s.Corrections[1]
			if price.Kind != wire.CorrectionPrice || price.Reason != "typing error" || *price.Original != 50*1_000_000_000 || *price.Amount != 50_000_000 {
				t.Errorf("%s: %+v", n.Name(), price)
			}
			if event.Kind != wire.CorrectionVoid || event.Reason != "test run" || event.EventID != "call-2" || *event.Original != 2_500_000_000 || *event.Amount != 0 {
				t.Errorf("%s: %+v", n.Name(), event)
			}
		}
	})
}

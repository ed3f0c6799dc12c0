package node

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/test/virtual"
)

// The statement of a tenant is the sum of those of its agents, for any grouping and page size, also on a node that
// received none of the events directly.
func TestTheBillOfATenant(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, peered(t, "a"))
		b := open(t, peered(t, "b", a))
		waitReady(t, a, b)
		meet(t, a, b)
		call[wire.Price](t, http.MethodPut, a.HTTPAddr(), "/v1/prices/m*", map[string]any{"currency": "USD", "input_per_million": "1", "output_per_million": "3"})
		var events []wire.UsageEvent
		for i := range 60 {
			e := wire.UsageEvent{EventID: fmt.Sprint(i), Agent: fmt.Sprintf("agent-%d", i%7), Model: fmt.Sprintf("m%d", i%3)}
			e.InputTokens, e.OutputTokens = uint64(1000+i), uint64(10*i)
			events = append(events, e)
		}
		if status, res := call[wire.UsageResponse](t, http.MethodPost, a.HTTPAddr(), "/v1/usage", wire.UsageRequest{Events: events}); status != http.StatusOK || res.Accepted != 60 {
			t.Fatalf("%d %+v", status, res)
		}
		statement := func(n *Node, query string) wire.TenantStatement {
			status, s := call[wire.TenantStatement](t, http.MethodGet, n.HTTPAddr(), "/v1/usage?"+query, nil)
			if status != http.StatusOK {
				t.Fatalf("%s: %d %+v", query, status, s)
			}
			return s
		}
		requests := func(items []wire.StatementItem) (n uint64) {
			for _, it := range items {
				n += it.Requests
			}
			return n
		}
		var total wire.Money
		for i := range 7 {
			_, s := call[wire.Statement](t, http.MethodGet, a.HTTPAddr(), fmt.Sprintf("/v1/agents/agent-%d/usage", i), nil)
			total += s.Total
		}
		eventually(t, "b has the whole bill", func() bool { return requests(statement(b, "group_by=model").Items) == 60 })
		for query, items := range map[string]int{"group_by=model": 3, "group_by=day": 1, "group_by=agent": 7, "": 7} {
			if s := statement(b, query); s.Total != total || len(s.Items) != items || requests(s.Items) != 60 || s.Next != "" {
				t.Errorf("%q: %+v, want %d items and %s", query, s, items, total)
			}
		}
		for query, whole := range map[string]bool{"group_by=agent&limit=3": false, "group_by=model&limit=2": true} {
			var sum wire.Money
			var items []wire.StatementItem
			for after := ""; ; {
				s := statement(b, query+"&after="+after)
				items = append(items, s.Items...)
				sum += s.Total
				if whole {
					sum = s.Total
				}
				if after = s.Next; after == "" {
					break
				}
			}
			if sum != total || requests(items) != 60 {
				t.Errorf("%q in pages: %s and %d requests, want %s and 60", query, sum, requests(items), total)
			}
		}
	})
}

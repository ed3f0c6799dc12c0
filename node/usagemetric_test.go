package node

import (
	"net/http"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/virtual"
)

// The counter of used tokens counts a hold with its settled amount. It subtracts refunds from later usage, because it
// must not decrease.
func TestTheCounterOfUsedTokensCountsUsage(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		o.Registry = prometheus.NewRegistry()
		o.DefaultPolicy = ratelimit.Policy{Capacity: 5000, RefillRate: 1, IntervalSeconds: ratelimit.Whole(1_000_000)}
		n := open(t, o)
		waitReady(t, n)
		shows := func(step, used string) {
			t.Helper()
			settle(t, n) // the counter moves with a flush
			err := testutil.GatherAndCompare(o.Registry, strings.NewReader(`
# HELP openclaw_tokens_used_total Tokens used on this node by its busiest agents; the others are summed up as "other".
# TYPE openclaw_tokens_used_total counter
openclaw_tokens_used_total{agent_id="bot"} `+used+`
openclaw_tokens_used_total{agent_id="other"} 0
`), "openclaw_tokens_used_total")
			if err != nil {
				t.Errorf("%s: %v", step, err)
			}
		}
		ask := func(method, path string, body any) {
			t.Helper()
			if status, p := call[wire.Problem](t, method, n.HTTPAddr(), path, body); status != http.StatusOK {
				t.Fatalf("%s: %d %+v", path, status, p)
			}
		}
		thousand := map[string]any{"tokens": 1000}
		h := openHold(t, n, thousand)
		shows("open hold", "0")
		ask(http.MethodPost, "/v1/reservations/"+h.ID+"/settle", map[string]any{"tokens": 28})
		shows("settled with 28", "28")
		h = openHold(t, n, thousand)
		ask(http.MethodPost, "/v1/reservations/"+h.ID+"/settle", map[string]any{"tokens": 1100})
		shows("settled with 1100", "1128")
		h = openHold(t, n, thousand)
		ask(http.MethodDelete, "/v1/reservations/"+h.ID, nil)
		shows("cancelled", "1128")
		consume(t, n, "bot", 72)
		shows("consumed 72", "1200")
		ask(http.MethodPost, "/v1/agents/bot/refund", map[string]any{"tokens": 50})
		shows("refunded 50", "1200")
		consume(t, n, "bot", 60)
		shows("consumed 60", "1210")
	})
}

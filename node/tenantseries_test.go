package node

import (
	"net/http"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/virtual"
)

func TestTenantsAndMoneyAreCounted(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		o.Registry = prometheus.NewRegistry()
		a := open(t, o)
		waitReady(t, a)
		consume(t, a, "agent:1", 7)
		price := wire.Price{Model: "m", Currency: "USD", InputPerMillion: 3 * rating.Unit, OutputPerMillion: rating.Unit}
		if _, _, err := a.public().PutPrice(t.Context(), api.DefaultTenant, price); err != nil {
			t.Fatal(err)
		}
		events := []wire.UsageEvent{{EventID: "1", Agent: "agent:1", Model: "m", Usage: rating.Usage{InputTokens: 500_000}}}
		for range 2 { // the second is a duplicate, and costs nothing
			out := make([]api.UsageOutcome, 1)
			if err := a.public().RecordUsage(t.Context(), api.DefaultTenant, events, out); err != nil || out[0].Err != nil {
				t.Fatal(err, out[0].Err)
			}
		}
		want := `
# HELP clawd_tenant_tokens_total Tokens this node admitted, by tenant.
# TYPE clawd_tenant_tokens_total counter
clawd_tenant_tokens_total{tenant="default"} 7
# HELP clawd_usage_charged_total Charges for usage events and settlements on this node, without later corrections. Statements are exact.
# TYPE clawd_usage_charged_total counter
clawd_usage_charged_total{currency="USD"} 1.5
`
		var err error
		eventually(t, "the flush counts tokens by tenant", func() bool {
			err = testutil.GatherAndCompare(o.Registry, strings.NewReader(want), "clawd_tenant_tokens_total", "clawd_usage_charged_total")
			return err == nil
		})
	})
}

func TestATenantScrapesTheLevelsOfItsOwnAgents(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		key := g.key(own, access.TenantAdmin)
		g.expect(http.StatusOK, "POST", "/v1/agents/theirs/consume", "", g.key(foreign, access.TenantAdmin), nil)
		g.expect(http.StatusOK, "POST", "/v1/agents/ours/consume", "", key, nil)
		var text string
		eventually(t, "the scrape has a level", func() bool {
			_, text = g.call("GET", "/metrics", "", g.key(own, access.Metrics))
			return strings.Contains(text, `clawd_limiter_level{agent_id="ours",unit="tokens"}`)
		})
		if strings.Contains(text, "theirs") {
			t.Errorf("the scrape has an agent of another tenant:\n%s", text)
		}
	})
}

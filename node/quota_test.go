package node

import (
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/test/virtual"
)

// Each quota rejects with a 429 that names it, on every route, and appears in the tenant and in the metrics. Other
// tenants are not affected.
func TestQuotasOverHTTP(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		const refuses = 429
		for _, c := range []struct {
			quota, bound string
			prepare      [][3]string // what still fits
			refused      [][3]string
			used         string // in the tenant's page
		}{
			{
				"agents", `{"agents":2}`,
				[][3]string{{"POST", "/v1/agents/a1/consume", ""}, {"POST", "/v1/consume", `{"checks":[{"agent":"a1","tokens":1},{"agent":"a2","tokens":1}]}`}},
				[][3]string{
					{"POST", "/v1/agents/a3/consume", ""},
					{"POST", "/v1/agents/a3/consume", `{"tokens":1,"policy":{"capacity":5,"refill_rate":1,"interval_seconds":1}}`},
					{"POST", "/v1/consume", `{"checks":[{"agent":"a1","tokens":1},{"agent":"a3","tokens":1}]}`},
					{"POST", "/v1/consume", `{"atomic":true,"checks":[{"agent":"a3","tokens":1}]}`},
					{"POST", "/v1/agents/a3/reservations", `{"tokens":1}`},
				},
				`"agents":2,`,
			},
			{
				"kv_bytes", `{"kv_bytes":30}`,
				[][3]string{{"PUT", "/v1/kv/key", strings.Repeat("x", 10)}},
				[][3]string{
					{"PUT", "/v1/kv/other", strings.Repeat("x", 30)},
					{"POST", "/v1/kv/a-counter-with-a-name/increment", ""},
				},
				`"kv_bytes":`,
			},
			{
				"holds", `{"holds":1}`,
				[][3]string{{"POST", "/v1/agents/a1/reservations", `{"tokens":1}`}},
				[][3]string{{"POST", "/v1/agents/a2/reservations", `{"tokens":1}`}},
				`"holds":1,`,
			},
		} {
			admin, key := g.key("default", access.Admin), g.key(own, access.Consumer)
			if status, text := g.call("PUT", "/v1/tenants/"+own, `{"quota":`+c.bound+`}`, admin); status >= 300 {
				t.Fatalf("%s: %d %s", c.quota, status, text)
			}
			tenant, _ := g.node.guard.Tenant(own)
			for _, p := range c.prepare {
				if status, text := g.call(p[0], p[1], p[2], key); status >= 300 {
					t.Fatalf("%s: %v: %d %s", c.quota, p, status, text)
				}
			}
			for _, p := range c.refused {
				status, text := g.call(p[0], p[1], p[2], key)
				if status != refuses || !strings.Contains(text, `has reached its quota of `+c.quota+`"`) {
					t.Errorf("%s: %v: %d %s", c.quota, p, status, text)
				}
				if status, text := g.call(p[0], p[1], p[2], g.key(foreign, access.Consumer)); status >= 300 {
					t.Errorf("%s: the neighbour's %v: %d %s", c.quota, p, status, text)
				}
			}
			if _, text := g.call("GET", "/v1/tenants/"+own, "", admin); !strings.Contains(text, c.used) {
				t.Errorf("%s: the tenant shows %s", c.quota, text)
			}
			if tenant.RefusedInAll() == 0 {
				t.Errorf("%s: nothing is counted", c.quota)
			}
			for _, scraper := range []string{admin, g.key(own, access.Metrics)} {
				_, text := g.call(http.MethodGet, "/metrics", "", scraper)
				for _, series := range []string{"clawd_tenant_quota{", "clawd_tenant_quota_used{", "clawd_tenant_refused_total{"} {
					if !hasLine(text, series, `quota="`+c.quota+`"`) {
						t.Errorf("%s: no %s…}", c.quota, series)
					}
				}
			}
		}
	})
}

func hasLine(text, begins, has string) bool {
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, begins) && strings.Contains(line, has) {
			return true
		}
	}
	return false
}

// A quota that is stored on one node applies on all, also to data that existed before.
func TestAQuotaBindsEverywhere(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		for _, agent := range []string{"a", "b", "c"} {
			consume(t, nodes[0], agent, 1)
		}
		tenant := access.TenantRecord{Quota: access.Quota{Agents: 3}}
		if _, wait, err := nodes[1].replica.Config.PutSetting(nodes[1].now(), crdt.RegisterKey{Space: crdt.SpaceTenant, Name: "default"}, tenant.Encode(), nil); err != nil || nodes[1].wait(t.Context(), wait) != nil {
			t.Fatal(err)
		}
		for _, n := range nodes {
			eventually(t, "three agents are counted", func() bool {
				b := n.guard.Bounded("default")
				return b != nil && b.Agents.Size() == 3
			})
			status, p := call[wire.Problem](t, http.MethodPost, n.HTTPAddr(), "/v1/agents/d/consume", nil)
			if status != http.StatusTooManyRequests || !strings.HasSuffix(p.Detail, "quota of agents") {
				t.Errorf("%d %+v", status, p)
			}
			consume(t, n, "b", 1)
		}
	})
}

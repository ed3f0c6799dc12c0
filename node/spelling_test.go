package node

import (
	"net/http"
	"net/url"
	"testing"

	"golang.org/x/text/unicode/norm"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/virtual"
)

// spelled returns the path of a name in a Unicode form.
func spelled(form norm.Form, name string) string { return url.PathEscape(form.String(name)) }

// Both Unicode spellings of a name are one agent, on every node and on every route.
func TestSpellingsAreOneAgent(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		composed, decomposed := spelled(norm.NFC, "zoë"), spelled(norm.NFD, "zoë")
		for i, name := range []string{decomposed, composed, decomposed} {
			if !consume(t, nodes[i], name, 10) {
				t.Fatal("denied")
			}
		}
		agree(t, nodes...)
		for _, n := range nodes {
			for _, name := range []string{composed, decomposed} {
				if got := consumed(t, n, name); got != 30 {
					t.Errorf("%s of %s consumed %d tokens, want 30", name, n.Name(), got)
				}
				if _, list := call[wire.AgentList](t, http.MethodGet, n.HTTPAddr(), "/v1/agents?prefix="+name, nil); len(list.Agents) != 1 || list.Agents[0].Agent != norm.NFC.String("zoë") {
					t.Errorf("%s lists %+v", n.Name(), list.Agents)
				}
			}
		}
		status, batch := call[wire.BatchResponse](t, http.MethodPost, nodes[0].HTTPAddr(), "/v1/consume", map[string]any{"checks": []map[string]any{
			{"agent": norm.NFC.String("zoë"), "tokens": 1}, {"agent": norm.NFD.String("zoë"), "tokens": 1},
		}})
		if status != http.StatusOK || len(batch.Results) != 2 || batch.Results[0].Agent != batch.Results[1].Agent || batch.Results[1].Remaining != batch.Results[0].Remaining-1 {
			t.Errorf("batch: %d %+v", status, batch)
		}
	})
}

// Versions before Public stored an agent under the name that the caller sent. It keeps its consumption
// and its usage under both spellings, and stays one agent after a restart.
func TestStoredSpellingsStay(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		n := open(t, o)
		waitReady(t, n)
		old := norm.NFD.String("zoë")
		// Every call of the service spells the name, so the old name goes straight to the buckets.
		var stored bucket.Outcome
		q := ratelimit.Request{Tenant: api.DefaultTenant, Agent: old, Tokens: 100 * ratelimit.Token}
		if err := n.replica.Buckets.Consume(n.service.Now(), &q, &stored); err != nil || !stored.Decision.Allowed {
			t.Fatalf("%+v %v", stored, err)
		}
		event := rating.Event{EventID: "e", Agent: norm.NFD.String("chloé"), Model: "m", Usage: rating.Usage{InputTokens: 7, Requests: 1}}
		out := make([]api.UsageOutcome, 1)
		if err := n.service.RecordUsage(t.Context(), api.DefaultTenant, []rating.Event{event}, out); err != nil || out[0].Err != nil {
			t.Fatal(err, out[0].Err)
		}
		for range 2 {
			for _, form := range []norm.Form{norm.NFC, norm.NFD} {
				if !consume(t, n, spelled(form, "zoë"), 10) {
					t.Fatal("denied")
				}
				_, s := call[wire.Statement](t, http.MethodGet, n.HTTPAddr(), "/v1/agents/"+spelled(form, "chloé")+"/usage", nil)
				if len(s.Items) != 1 || s.Items[0].InputTokens != 7 {
					t.Errorf("usage: %+v", s)
				}
			}
			closeNode(t, n)
			n = open(t, o)
			waitReady(t, n)
		}
		if got := consumed(t, n, spelled(norm.NFC, "zoë")); got != 140 {
			t.Errorf("consumed %d tokens, want 140", got)
		}
		if _, list := call[wire.AgentList](t, http.MethodGet, n.HTTPAddr(), "/v1/agents", nil); len(list.Agents) != 1 || list.Agents[0].Agent != old {
			t.Errorf("agents: %+v", list.Agents)
		}
	})
}

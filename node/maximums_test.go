package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/test/virtual"
)

// atMaximum is a node whose agent "bot" a test brings to a maximum. A token of the model m costs a dollar.
type atMaximum struct {
	edgeCaller
	node *Node
}

func newAtMaximum(t *testing.T, configure func(*Options)) atMaximum {
	model := startServer(t, http.HandlerFunc(answerAsModel))
	t.Cleanup(model.Close)
	o := peered(t, "a")
	o.Gateways.Sidecar.Addr = "127.0.0.1:0"
	o.Gateways.Sidecar.Models = []string{"openai=" + model.URL}
	if configure != nil {
		configure(&o)
	}
	g := gatedOn(t, o)
	m := atMaximum{edgeCaller{t, g.key("default", access.Admin)}, g.node}
	m.do(`PUT /v1/prices/m {"currency":"USD","input_per_million":"1000000","output_per_million":"1000000"}`)
	return m
}

// do makes a request that must succeed.
func (m atMaximum) do(request string, header ...string) string {
	m.t.Helper()
	status, body := m.send(m.node.HTTPAddr(), request, header...)
	if status/100 != 2 {
		m.t.Fatalf("%.200s: %d %s", request, status, body)
	}
	return body
}

func (m atMaximum) read(path string, into any) {
	m.t.Helper()
	if err := json.Unmarshal([]byte(m.do("GET "+path)), into); err != nil {
		m.t.Fatal(err)
	}
}

// report sends one check as a client does after an outage.
func (m atMaximum) report(key, check string) {
	m.t.Helper()
	answer := m.do(`POST /v1/consume {"checks":[`+check+`]}`, "Idempotency-Key", key, wire.HeaderUsageAge, "20-10")
	if strings.Contains(answer, `"allowed":false`) {
		m.t.Errorf("the report gets %s", answer)
	}
}

func (m atMaximum) callModel(session string) int {
	m.t.Helper()
	status, _ := m.send(m.node.Gateways().Sidecar.Addr, `POST /openai/v1/chat/completions {"model":"m","max_tokens":1}`,
		"X-Clawd-Agent", "bot", "X-Clawd-Session", session)
	return status
}

// expectRefusals looks for some refused calls of "bot" wherever an operator would.
func (m atMaximum) expectRefusals(cause string, count uint64) {
	m.t.Helper()
	var history wire.Traffic
	m.read("/v1/traffic?last=1h", &history)
	if history.Total.Denied != count || len(history.Agents) != 1 || history.Agents[0].Cause != cause {
		m.t.Errorf("the history has %+v of %+v, want %d denials by %s", history.Total, history.Agents, count, cause)
	}
	if line := fmt.Sprintf("clawd_refused_calls_total{cause=%q} %d\n", cause, count); !strings.Contains(m.do("GET /metrics"), line) {
		m.t.Errorf("the metrics lack %s", line)
	}
	var x wire.Explanation
	m.read("/v1/agents/bot/explain", &x)
	namesCause := slices.ContainsFunc(x.Why, func(text string) bool { return strings.Contains(text, "with the cause "+cause) })
	if !namesCause || len(x.Episodes) != 1 || x.Episodes[0].Count != count {
		m.t.Errorf("the explanation has %+v, and says %q", x.Episodes, x.Why)
	}
}

func (m atMaximum) expectMoney(billed, owner, used string) {
	m.t.Helper()
	var statement wire.Statement
	m.read("/v1/agents/bot/usage", &statement)
	var page wire.BudgetList
	m.read("/v1/budgets", &page)
	at := slices.IndexFunc(page.Budgets, func(b wire.Budget) bool { return b.Owner == owner && b.Name == "spend" })
	if statement.Total.String() != billed || at < 0 || page.Budgets[at].Used != used {
		m.t.Errorf("the bill is %s and the budgets are %+v, want %s, and %s used by %s", statement.Total, page.Budgets, billed, used, owner)
	}
}

const (
	monthlySpend = `{"name":"spend","unit":"money","capacity":"100000","window":{"unit":"month"}}`
	// lostHold is the ID of a reservation that no node knows.
	lostHold = "u6d5c3qhm0000000000020000000g"
)

func TestTheMaximumOfRunsRefusesOnlyNewCallsThatARunCounts(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		m := newAtMaximum(t, nil)
		m.do(`PUT /v1/policies/bot {"limits":[` + monthlySpend + `,{"name":"run","unit":"money","capacity":"500","per_run":true}]}`)
		const runs, runsOfABatch = 16384, 4096
		for first := 0; first < runs; first += runsOfABatch {
			checks := make([]string, runsOfABatch)
			for i := range checks {
				checks[i] = fmt.Sprintf(`{"agent":"bot","tokens":1,"session":"run-%d","amounts":{"money":"1"}}`, first+i)
			}
			m.do(`POST /v1/consume {"checks":[` + strings.Join(checks, ",") + `]}`)
			settle(t, m.node) // Otherwise, the new buckets fill the backlog of the disk.
		}

		const paid = `"tokens":1,"session":"new","amounts":{"money":"1"}`
		m.want(http.StatusConflict, m.node, `POST /v1/agents/bot/consume {`+paid+`}`)
		m.want(http.StatusConflict, m.node, `POST /v1/agents/bot/reservations {`+paid+`}`)
		m.want(http.StatusConflict, m.node, `POST /v1/consume {"checks":[{"agent":"bot",`+paid+`}]}`)
		if status := m.callModel("new"); status != http.StatusConflict {
			t.Errorf("the model call of a new run gets %d", status)
		}
		m.do(`POST /v1/agents/bot/consume {"tokens":1,"session":"new"}`)

		m.do(`POST /v1/usage {"event_id":"e","agent":"bot","session":"new","model":"m","input_tokens":100,"consume":true}`)
		m.do(`POST /v1/reservations/` + lostHold + `/settle {"agent":"bot","usage":{"session":"new","model":"m","input_tokens":10}}`)
		m.report("paid", `{"agent":"bot",`+paid+`}`)
		m.expectMoney("110", "bot", fmt.Sprint(runs+111))
		m.expectRefusals("max_sessions", 4)
	})
}

func TestTheMaximumOfInlineLimitsRefusesNoReport(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		m := newAtMaximum(t, nil)
		under := func(name string, capacity, tokens int) string {
			return fmt.Sprintf(`"tokens":%d,"policy":{"name":%q,"capacity":%d,"refill_rate":1,"interval_seconds":86400}`, tokens, name, capacity)
		}
		for i := range 8 {
			m.do(`POST /v1/agents/bot/consume {` + under("search", 100+i, 1) + `}`)
		}
		for i := range 255 {
			m.do(`POST /v1/agents/bot/consume {` + under(fmt.Sprint("route-", i), 5, 1) + `}`)
		}

		m.report("ninth", `{"agent":"bot",`+under("search", 200, 30)+`}`)
		m.report("name", `{"agent":"bot",`+under("export", 200, 50)+`}`)
		if answer := m.do(`POST /v1/agents/bot/consume {` + under("search", 107, 1) + `}`); !strings.Contains(answer, `"remaining":68,`) {
			t.Errorf("after 39 of 107 tokens, the answer is %s", answer)
		}
		m.want(http.StatusConflict, m.node, `POST /v1/agents/bot/consume {`+under("search", 200, 1)+`}`)
		m.want(http.StatusConflict, m.node, `POST /v1/agents/bot/consume {`+under("export", 200, 1)+`}`)
		m.expectRefusals("max_inline", 2)
	})
}

func TestTheQuotaOfAgentsRefusesNoUsageAndGainsNoAgentByIt(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		m := newAtMaximum(t, nil)
		m.do(`PUT /v1/tenants/default {"quota":{"agents":1}}`)
		m.do(`PUT /v1/policies/team {"limits":[` + monthlySpend + `]}`)
		m.do(`PUT /v1/policies/bot {"parent":"team","capacity":1000,"window":{"unit":"month"}}`)
		m.do(`POST /v1/agents/first/consume`)

		m.do(`POST /v1/usage {"event_id":"e","agent":"bot","model":"m","input_tokens":100,"consume":true}`)
		m.do(`POST /v1/reservations/` + lostHold + `/settle {"agent":"bot","usage":{"model":"m","input_tokens":10}}`)
		m.report("paid", `{"agent":"bot","tokens":1,"amounts":{"money":"1"}}`)
		m.expectMoney("110", "team", "111")

		m.want(http.StatusTooManyRequests, m.node, `POST /v1/agents/bot/reservations {"tokens":1}`)
		if status := m.callModel("run"); status != http.StatusTooManyRequests {
			t.Errorf("the model call gets %d", status)
		}
		m.expectRefusals("quota", 2)
	})
}

func TestARefusalByTheOpenReservationsOfANodeIsShown(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		m := newAtMaximum(t, func(o *Options) { o.tuning.maxHolds = 10 })
		for range 10 {
			m.do(`POST /v1/agents/other/reservations {"tokens":1}`)
		}
		m.want(http.StatusServiceUnavailable, m.node, `POST /v1/agents/bot/reservations {"tokens":1}`)
		m.expectRefusals("max_holds", 1)
	})
}

package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cluster/traffic"
	"github.com/openclaw/clawd/test/virtual"
)

func trafficAt(t *testing.T, n *Node, query string) wire.Traffic {
	t.Helper()
	status, history := call[wire.Traffic](t, http.MethodGet, n.HTTPAddr(), "/v1/traffic?"+query, nil)
	if status != http.StatusOK {
		t.Fatalf("GET /v1/traffic?%s: %d", query, status)
	}
	return history
}

// rowsOf writes the calls and the tokens of each policy, allowed and denied.
func rowsOf(history wire.Traffic) (rows []string) {
	for _, p := range history.Policies {
		rows = append(rows, fmt.Sprintf("%s %s: calls %d/%d, tokens %d/%d", p.Kind, p.Name, p.Allowed, p.Denied, p.AllowedTokens, p.DeniedTokens))
	}
	return rows
}

func TestTheHistoryOfAllNodesEqualsTheCallsAcrossARestart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := openReady(t, peered(t, "a"))
		o := peered(t, "b", a)
		b := openReady(t, o)
		meet(t, a, b)
		putJSON(t, a, "/v1/policies/free", `{"match":"free:*","capacity":10,"refill_rate":1,"interval_seconds":86400}`)
		putJSON(t, a, "/v1/policies/research", `{"team":true,"capacity":1000,"window":{"unit":"month"}}`)
		for _, member := range []string{"ada", "bo"} {
			putJSON(t, a, "/v1/policies/"+member, `{"parent":"research"}`)
		}
		agree(t, a, b)
		passing(t, []*Node{a}, "/v1/agents/free:1/consume", `{"tokens":5}`, 5)
		agree(t, a, b)
		time.Sleep(5 * time.Minute) // of the bubble
		peak := time.Now()
		passing(t, []*Node{a, b}, "/v1/agents/free:1/consume", `{"tokens":2}`, 4)
		passing(t, []*Node{b}, "/v1/agents/free:2/consume", `{"tokens":10}`, 6)
		passing(t, []*Node{a, b}, "/v1/consume", `{"checks":[{"agent":"ada","tokens":7},{"agent":"nobody"},{"agent":"bo","tokens":7}]}`, 2)
		passing(t, []*Node{b}, "/v1/agents/ip/consume", `{"policy":{"name":"login","capacity":1,"refill_rate":1,"interval_seconds":3600}}`, 3)
		want := []string{
			"policy free: calls 3/12, tokens 20/73", "inline login: calls 1/2, tokens 1/2", "policy research: calls 4/0, tokens 28/0",
			"policy default: calls 2/0, tokens 2/0",
		}

		closeNode(t, b)
		if got := trafficAt(t, a, "").Missing; !slices.Equal(got, []wire.MissingNode{{Node: "b", Reason: wire.MissingNoAnswer}}) {
			t.Errorf("without b, the missing nodes are %v", got)
		}
		b = openReady(t, o)
		meet(t, a, b)
		for _, last := range []string{"1h", "24h", "7d", "30d", "400d"} {
			history := trafficAt(t, b, "last="+last)
			if got := rowsOf(history); !slices.Equal(got, want) || history.Total.Denied != 14 || len(history.Missing) > 0 {
				t.Errorf("the last %s have %q, in total %+v, without %v", last, got, history.Total, history.Missing)
			}
		}
		if steps := trafficAt(t, a, "last=1h").Steps; len(steps) < 6 || len(steps) > 8 || steps[0].Denied != 3 {
			t.Errorf("the steps of a history of five minutes are %+v", steps)
		}
		for query, want := range map[string]string{
			"":             "free:1 7, free:2 5, ip 2",
			"agents=1":     "free:1 7",
			"policy=free":  "free:1 7, free:2 5",
			"inline=login": "ip 2",
			"from=" + peak.UTC().Format(time.RFC3339): "free:2 5, free:1 4, ip 2",
		} {
			var got []string
			for _, agent := range trafficAt(t, a, query).Agents {
				got = append(got, fmt.Sprint(agent.Agent, " ", agent.Denied))
			}
			if strings.Join(got, ", ") != want {
				t.Errorf("with %q, the denied agents are %q, want %s", query, got, want)
			}
		}

		edgeCaller{t: t}.want(http.StatusNoContent, a, "DELETE /v1/agents/free:1")
		agree(t, a, b)
		openReady(t, asEdge(t, "e", b))
		history := trafficAt(t, a, "")
		if history.Agents[0].Agent != "free:2" || !slices.Equal(history.Missing, []wire.MissingNode{{Node: "e", Reason: wire.MissingEdge}}) {
			t.Errorf("after a deletion, and with an edge node, the agents are %v, and %v are missing", history.Agents, history.Missing)
		}
	})
}

func TestADenialKeepsItsPolicyAndItsCauseAcrossARestart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		n := openReady(t, o)
		putJSON(t, n, "/v1/policies/free", `{"match":"mv:*","capacity":1,"refill_rate":1,"interval_seconds":86400}`)
		putJSON(t, n, "/v1/policies/pro", `{"limits":[{"name":"m","unit":"requests","capacity":2,"window":{"unit":"month"}}]}`)
		passing(t, []*Node{n}, "/v1/agents/mv:1/consume", `{}`, 11)
		edgeCaller{t: t}.want(http.StatusOK, n, `PUT /v1/agents/mv:1/policy {"policy":"pro"}`)
		passing(t, []*Node{n}, "/v1/agents/mv:1/consume", `{}`, 7)
		closeNode(t, n)
		n = openReady(t, o)
		for query, want := range map[string]string{
			"": "15 map[budget:5 rate:10]", "policy=free": "10 map[rate:10]", "policy=pro": "5 map[budget:5]",
		} {
			history := trafficAt(t, n, query)
			if len(history.Agents) != 1 || fmt.Sprint(history.Agents[0].Denied, history.Causes) != want {
				t.Errorf("with %q, the agents are %v and the causes %v, want %s", query, history.Agents, history.Causes, want)
			}
		}
	})
}

// The node is stopped while the clock moves, because a month of its timers would take minutes.
func TestTheHistoryAgesFromMinutesToHoursAndEndsAfterThirtyDays(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		o := peered(t, "a")
		n := openReady(t, o)
		began := time.Now()
		putJSON(t, n, "/v1/policies/bot", `{"capacity":1,"refill_rate":1,"interval_seconds":86400}`)
		passing(t, []*Node{n}, "/v1/agents/bot/consume", `{}`, 4)
		for _, want := range []struct {
			age            time.Duration
			hasMinutes     bool
			denied, agents int
		}{
			{2 * time.Hour, true, 3, 1},
			{47 * time.Hour, true, 3, 1},
			{49 * time.Hour, false, 3, 1},
			{7*day - time.Hour, false, 3, 1},
			{7*day + time.Hour, false, 3, 0},
			{30*day - time.Hour, false, 3, 0},
			{30*day + 5*time.Hour, false, 0, 0},
		} {
			closeNode(t, n)
			time.Sleep(time.Until(began.Add(want.age))) // of the bubble
			n = openReady(t, o)
			time.Sleep(time.Minute) // of the bubble; the node deletes old files
			history := trafficAt(t, n, "last=31d&step=1h")
			if int(history.Total.Denied) != want.denied || len(history.Agents) != want.agents || int(history.Causes["rate"]) != 3*want.agents {
				t.Errorf("after %v, the history has %+v, the agents %v and the causes %v", want.age, history.Total, history.Agents, history.Causes)
			}
			query := "/v1/traffic?step=1m&from=" + began.UTC().Format(time.RFC3339)
			status, minutes := call[wire.Traffic](t, http.MethodGet, n.HTTPAddr(), query, nil)
			if hasMinutes := status == http.StatusOK && minutes.Total.Denied == 3; hasMinutes != want.hasMinutes {
				t.Errorf("after %v, a query by minutes gets %d and %+v", want.age, status, minutes.Total)
			}
		}
	})
}

func TestACrashLosesAtMostTheLastHalfMinuteOfTheHistory(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o, copied := peered(t, "a"), t.TempDir()
		n := openReady(t, o)
		for range 100 {
			consume(t, n, "bot", 1)
			time.Sleep(time.Second) // of the bubble
		}
		// A node that ends in a test still closes its files, so the test restores them as a crash would have left them.
		files := filepath.Join(o.DataDir, traffic.DirName)
		err := os.CopyFS(copied, os.DirFS(files))
		closeNode(t, n)
		if err = errors.Join(err, os.RemoveAll(files), os.CopyFS(files, os.DirFS(copied))); err != nil {
			t.Fatal(err)
		}
		if kept := trafficAt(t, openReady(t, o), "").Total.Allowed; kept < 69 || kept > 100 {
			t.Errorf("the history has %d of the calls of 100 seconds", kept)
		}
	})
}

func TestAReservationCountsInTheHistoryWithWhatItHasUsed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := openReady(t, peered(t, "a"))
		reserve := func(body string) string {
			_, held := call[struct{ ID string }](t, http.MethodPost, n.HTTPAddr(), "/v1/agents/bot/reservations", json.RawMessage(body))
			return "/v1/reservations/" + held.ID + "/settle"
		}
		passing(t, []*Node{n}, reserve(`{"tokens":400}`), `{"tokens":30}`, 2)
		passing(t, []*Node{n}, reserve(`{"tokens":9,"policy":{"name":"api","capacity":50,"refill_rate":1,"interval_seconds":60}}`), `{"tokens":4}`, 1)
		late := reserve(`{"tokens":100,"ttl_seconds":2}`)
		time.Sleep(5 * time.Second) // of the bubble
		passing(t, []*Node{n}, late, `{"tokens":100}`, 1)
		want := []string{"policy default: calls 2/0, tokens 130/0", "inline api: calls 1/0, tokens 4/0"}
		if got := rowsOf(trafficAt(t, n, "")); !slices.Equal(got, want) {
			t.Errorf("the history has %q, want %q", got, want)
		}
	})
}

func TestAKeySeesOnlyTheHistoryOfItsTenant(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		admin, manager := g.key("default", access.Admin), g.key(own, access.TenantAdmin)
		g.call("POST", "/v1/agents/bot/consume", `{"tokens":5000}`, manager)
		var ofAdmin, ofManager wire.Traffic
		g.expect(http.StatusOK, "GET", "/v1/traffic", "", admin, &ofAdmin)
		g.expect(http.StatusOK, "GET", "/v1/traffic", "", manager, &ofManager)
		if len(ofAdmin.Policies)+len(ofAdmin.Agents) > 0 || ofManager.Total.Denied != 1 || len(ofManager.Agents) != 1 {
			t.Errorf("the other tenant sees %+v, and the own one %+v", ofAdmin, ofManager)
		}
		for _, query := range []string{
			"last=soon", "last=-1h", "last=1h&from=2000-01-01", "from=2999-01-01", "to=1990-01-01", "step=30s", "last=7d&step=10m", "step=400d",
			"policy=a&inline=b", "agents=101",
		} {
			g.expect(http.StatusBadRequest, "GET", "/v1/traffic?"+query, "", manager, nil)
		}
		g.expect(http.StatusOK, "GET", "/v1/traffic?last=48h&step=1m", "", manager, nil)
	})
}

// The same calls go to an adaptive policy and to a twin with the fixed rate. The estimate must be near their difference.
func TestTheEstimatedGainOfAdaptiveRefillIsNearTheRealOne(t *testing.T) {
	const fixed = `"capacity":100,"refill_rate":10,"interval_seconds":1`
	for name, c := range map[string]struct {
		nodes           int
		policies, query string
		tokens          int64
		calls           int
	}{
		"one node":              {1, `bot {` + fixed + `,"pool":"gpu"}`, "pool=gpu", 10, 300},
		"three nodes":           {3, `bot {` + fixed + `,"pool":"gpu"}`, "pool=gpu", 10, 300},
		"within the fixed rate": {3, `bot {` + fixed + `,"pool":"gpu"}`, "pool=gpu", 1, 100},
		"the pool of a team":    {1, `team {` + fixed + `,"pool":"gpu"};bot {"parent":"team"}`, "pool=gpu", 10, 300},
		"without a pool":        {1, `bot {` + fixed + `,"max_rate":100}`, "policy=bot", 10, 3000},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				nodes := []*Node{openReady(t, peered(t, "a"))}
				for len(nodes) < c.nodes {
					nodes = append(nodes, openReady(t, peered(t, fmt.Sprint("n", len(nodes)), nodes[0])))
				}
				meet(t, nodes...)
				putJSON(t, nodes[0], "/v1/pools/gpu", `{"capacity_per_second":1000}`)
				for p := range strings.SplitSeq(c.policies+";twin {"+fixed+"}", ";") {
					name, body, _ := strings.Cut(p, " ")
					putJSON(t, nodes[0], "/v1/policies/"+name, body)
				}
				agree(t, nodes...)
				for i := range c.calls {
					consume(t, nodes[i%len(nodes)], "bot", c.tokens)
					consume(t, nodes[i%len(nodes)], "twin", c.tokens)
					time.Sleep(170 * time.Millisecond) // of the bubble
				}
				adaptive, twin := trafficAt(t, nodes[0], c.query).Total, trafficAt(t, nodes[0], "policy=twin").Total
				gain := float64(adaptive.AllowedTokens) - float64(twin.AllowedTokens)
				t.Logf("estimated %d, real %.0f", adaptive.GainedTokens, gain)
				if math.Abs(float64(adaptive.GainedTokens)-gain) > 0.05*gain || (gain > 1000) != (c.tokens > 1) {
					t.Errorf("the adaptive policy has %+v, and its twin %+v", adaptive, twin)
				}
			})
		})
	}
}

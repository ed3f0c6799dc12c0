package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/test/virtual"
)

func turnOff(t *testing.T, n *Node, in wire.EnforcementOffRequest) {
	t.Helper()
	postOK(t, n, "/v1/enforcement/off", in)
}

// passing sends a call some times, to each node in turn, and returns how many pass.
func passing(t *testing.T, nodes []*Node, path, body string, calls int) (passed int) {
	t.Helper()
	for i := range calls {
		if status, _ := call[any](t, http.MethodPost, nodes[i%len(nodes)].HTTPAddr(), path, json.RawMessage(body)); status < 300 {
			passed++
		}
	}
	return passed
}

func TestEnforcementOffCoversOnlyTheKindsThatItNames(t *testing.T) {
	const (
		consumption = "/v1/agents/bot/consume"
		reservation = "/v1/agents/bot/reservations"
		dollar      = `{"amounts":{"money":"1"}}`
		month       = `"window":{"unit":"month"}`
	)
	limit := func(fields string) string { return `{"limits":[{"name":"l",` + fields + `}]}` }
	const hourly = `"capacity":2,"refill_rate":2,"interval_seconds":3600`
	for name, c := range map[string]struct {
		policy, path, body string
		needs              string // a value of also; "never" if no value helps
	}{
		"a single bucket":  {`{` + hourly + `}`, consumption, `{}`, ""},
		"above a capacity": {`{` + hourly + `}`, consumption, `{"tokens":50}`, ""},
		"a sliding window": {`{"capacity":2,"interval_seconds":3600,"algorithm":"sliding-window"}`, consumption, `{}`, ""},
		"requests":         {limit(`"unit":"requests",` + hourly), consumption, `{}`, ""},
		"a budget":         {limit(`"capacity":2,` + month), reservation, `{"tokens":1}`, ""},
		"concurrency":      {limit(`"unit":"concurrency","capacity":2`), reservation, `{"tokens":1}`, ""},
		"an inline limit":  {"", consumption, `{"policy":{` + hourly + `}}`, ""},
		"a strict rate":    {`{` + hourly + `,"mode":"strict"}`, consumption, `{}`, "strict"},
		"a strict budget":  {limit(`"capacity":2,"mode":"strict",` + month), consumption, `{}`, "strict"},
		"strict slots":     {limit(`"unit":"concurrency","capacity":2,"mode":"strict"`), reservation, `{"tokens":1}`, "strict"},
		"money":            {limit(`"unit":"money","capacity":"2",` + month), consumption, dollar, "money"},
		"credit":           {limit(`"unit":"money","capacity":"2","mode":"strict","prepaid":true`), consumption, dollar, "credit"},
		"a limit of 0":     {limit(`"capacity":0,` + month), consumption, `{}`, "never"},
		"allowed models":   {`{` + hourly + `,"allowed_models":["a"]}`, consumption, `{"model":"b"}`, "never"},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				n := openReady(t, peered(t, "a"))
				if c.policy != "" {
					putJSON(t, n, "/v1/policies/bot", c.policy)
				}
				passed := func() int { return passing(t, []*Node{n}, c.path, c.body, 5) }
				if got := passed(); got > 2 {
					t.Fatalf("%d calls pass with enforcement", got)
				}
				for _, also := range []string{"", "strict", "money", "credit"} {
					turnOff(t, n, wire.EnforcementOffRequest{ForSeconds: 60, Also: strings.Fields(also)})
					want := 0
					if c.needs == "" || c.needs == also {
						want = 5
					}
					if got := passed(); got != want {
						t.Errorf("with also=%q, %d calls pass, want %d", also, got, want)
					}
				}
			})
		})
	}
}

func TestNoRateLimitIsInDebtWhenEnforcementReturns(t *testing.T) {
	const hourly = `"capacity":6,"refill_rate":6,"interval_seconds":3600`
	for name, policies := range map[string][]string{
		"a single bucket":  {`{"match":"bot",` + hourly + `}`},
		"a sliding window": {`{"match":"bot","capacity":6,"interval_seconds":3600,"algorithm":"sliding-window"}`},
		"requests":         {`{"match":"bot","limits":[{"name":"r","unit":"requests",` + hourly + `}]}`},
		"a team":           {`{"team":true,` + hourly + `}`, `{"match":"bot","parent":"p0"}`},
		"a strict rate":    {`{"match":"bot","mode":"strict",` + hourly + `}`},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				nodes := trio(t)
				for i, policy := range policies {
					putJSON(t, nodes[0], fmt.Sprint("/v1/policies/p", i), policy)
				}
				turnOff(t, nodes[0], wire.EnforcementOffRequest{ForSeconds: 5, Policies: []string{"p0"}, Also: []string{"strict"}})
				agree(t, nodes...)
				if got := passing(t, nodes, "/v1/agents/bot/consume", `{}`, 60); got != 60 {
					t.Fatalf("%d of 60 calls pass", got)
				}
				eventually(t, "the status shows it", func() bool { return checkOf(t, nodes[2], health.ReasonEnforcement).Detail != "" })
				if why := whyOf(t, nodes[1], "bot"); !strings.Contains(why, `Enforcement is off for the policy "p0"`) {
					t.Errorf("the explanation lacks it: %s", why)
				}
				time.Sleep(8 * time.Second) // of the bubble
				if detail := checkOf(t, nodes[2], health.ReasonEnforcement).Detail; detail != "" {
					t.Errorf("the status still says: %s", detail)
				}
				if got := consumed(t, nodes[1], "bot"); got != 60 {
					t.Errorf("%d of 60 calls are counted", got)
				}
				passed := 0
				for i := range 9 {
					passed += passing(t, nodes[i%3:], "/v1/agents/bot/consume", `{}`, 1)
					agree(t, nodes...)
				}
				if passed != 6 {
					t.Errorf("afterwards, %d calls pass a limit of 6", passed)
				}
			})
		})
	}
}

// The refill has repaid only half of the debt when the agent returns.
func TestAnAgentThatReturnsLateHasNoDebtFromAWaiver(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := openReady(t, peered(t, "a"))
		putJSON(t, n, "/v1/policies/bot", `{"capacity":6,"refill_rate":6,"interval_seconds":10,"floor":60}`)
		turnOff(t, n, wire.EnforcementOffRequest{ForSeconds: 1})
		passing(t, []*Node{n}, "/v1/agents/bot/consume", `{"tokens":6}`, 11)
		time.Sleep(50 * time.Second) // of the bubble
		if got := passing(t, []*Node{n}, "/v1/agents/bot/consume", `{}`, 9); got != 6 {
			t.Errorf("afterwards, %d calls pass a limit of 6", got)
		}
	})
}

func TestEnforcementOffOutlastsARestartAndReachesEdgeNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		a := openReady(t, o)
		for _, name := range []string{"bot", "other"} {
			putJSON(t, a, "/v1/policies/"+name, `{"capacity":2,"refill_rate":2,"interval_seconds":3600}`)
		}
		turnOff(t, a, wire.EnforcementOffRequest{ForSeconds: 3600, Policies: []string{"bot"}})
		closeNode(t, a)
		a = openReady(t, o)
		edge := openReady(t, asEdge(t, "e", a))
		nodes := []*Node{a, edge}
		if bot, other := passing(t, nodes, "/v1/agents/bot/consume", `{}`, 10), passing(t, nodes[:1], "/v1/agents/other/consume", `{}`, 10); bot != 10 || other != 2 {
			t.Errorf("%d and %d of 10 calls pass, want all of the named policy and 2 of the other", bot, other)
		}
		postOK(t, a, "/v1/agents/bot/stop", nil)
		if consume(t, a, "bot", 1) {
			t.Error("a stopped agent passes")
		}
		postOK(t, a, "/v1/agents/bot/resume", nil)
		postOK(t, edge, "/v1/enforcement/on", nil)
		time.Sleep(3 * time.Second) // of the bubble
		if got := passing(t, nodes[1:], "/v1/agents/bot/consume", `{}`, 5); got != 2 {
			t.Errorf("%d calls pass the edge node after enforcement has returned, want 2", got)
		}
	})
}

func TestAMistakenOrderAboutEnforcementIsRefused(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := openReady(t, peered(t, "a"))
		putJSON(t, n, "/v1/policies/bot", `{"capacity":2,"refill_rate":2,"interval_seconds":3600}`)
		c := edgeCaller{t: t}
		c.want(http.StatusBadRequest, n, `POST /v1/enforcement/off {}`)
		c.want(http.StatusBadRequest, n, `POST /v1/enforcement/off {"for_seconds":60,"also":["all"]}`)
		c.want(http.StatusNotFound, n, `POST /v1/enforcement/off {"for_seconds":60,"policies":["bot","bto"]}`)
		if text := c.want(http.StatusOK, n, "GET /v1/enforcement"); !strings.Contains(text, `"off":[]`) {
			t.Errorf("a refused order has had an effect: %s", text)
		}
		c.want(http.StatusOK, n, `POST /v1/enforcement/off {"for_seconds":60}`)
		c.want(http.StatusConflict, n, `POST /v1/enforcement/on {"policies":["bot"]}`)
	})
}

package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/faults"
	"github.com/openclaw/clawd/test/virtual"
)

func putJSON(t *testing.T, n *Node, path, body string) {
	t.Helper()
	if status, answer := call[any](t, http.MethodPut, n.HTTPAddr(), path, json.RawMessage(body)); status >= 300 {
		t.Fatalf("PUT %s: %d %v", path, status, answer)
	}
}

func lastCause(t *testing.T, n *Node, agent string) string {
	t.Helper()
	_, x := call[wire.Explanation](t, http.MethodGet, n.HTTPAddr(), "/v1/agents/"+agent+"/explain", nil)
	if x.LastDenial == nil {
		return ""
	}
	return x.LastDenial.Cause
}

func whyOf(t *testing.T, n *Node, agent string) string {
	t.Helper()
	_, x := call[wire.Explanation](t, http.MethodGet, n.HTTPAddr(), "/v1/agents/"+agent+"/explain", nil)
	return strings.Join(x.Why, " ")
}

// detailOf consumes tokens, and returns the message of a denial.
func detailOf(t *testing.T, n *Node, agent string, tokens int64) string {
	t.Helper()
	_, p := call[wire.Problem](t, http.MethodPost, n.HTTPAddr(), "/v1/agents/"+agent+"/consume", wire.ConsumeRequest{Tokens: &tokens})
	return p.Detail
}

func TestDenialsByPoolsHaveTheirCause(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := openReady(t, peered(t, "a"))
		putJSON(t, n, "/v1/pools/rate", `{"capacity_per_second":1}`)
		putJSON(t, n, "/v1/policies/bot", `{"capacity":1000000,"refill_rate":1,"interval_seconds":1,"pool":"rate"}`)
		if why := whyOf(t, n, "bot"); strings.Contains(why, "does not exist") {
			t.Errorf("the explanation of an unused agent misses its pool: %s", why)
		}
		eventually(t, "the pool denies", func() bool { return !consume(t, n, "bot", 10) })
		if cause := lastCause(t, n, "bot"); cause != "pool" {
			t.Errorf("a pool denies with the cause %q", cause)
		}
		putJSON(t, n, "/v1/policies/plan", `{"capacity":1000000,"refill_rate":1,"interval_seconds":1,"pool":"rate","warn_at":[0.5]}`)
		for _, agent := range []string{"bot", "plan"} {
			eventually(t, "a denial names the pool", func() bool { return strings.Contains(detailOf(t, n, agent, 10), "the pool rate has no room") })
			if why := whyOf(t, n, agent); !strings.Contains(why, `the pool "rate" had no room`) {
				t.Errorf("the explanation of %s lacks the pool: %s", agent, why)
			}
		}

		putJSON(t, n, "/v1/pools/gpu", `{"upstream":"q","max_calls":1,"max_queue_delay_ms":1}`)
		calls := 0
		eventually(t, "the queue refuses a call", func() bool {
			calls++
			turn := &wire.Turn{ID: strconv.Itoa(calls), State: wire.TurnWaiting, Upstream: "q", Wait: wire.TurnRenewal}
			answer, err := n.public().TakeTurn(t.Context(), api.DefaultTenant, "chat", turn)
			return err == nil && answer.State == wire.TurnBusy
		})
		if cause := lastCause(t, n, "chat"); cause != "queue" {
			t.Errorf("a queue denies with the cause %q", cause)
		}
	})
}

func TestADenialForLackOfRightsHasItsCause(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		links := faults.NewNetwork(testNetwork)
		var nodes []*Node
		for _, name := range []string{"a", "b"} {
			o := peered(t, name, nodes...)
			o.Network = links.Host(name)
			nodes = append(nodes, openReady(t, o))
		}
		a, b := nodes[0], nodes[1]
		putJSON(t, a, "/v1/policies/bot", `{"limits":[{"name":"month","capacity":100,"mode":"strict","window":{"unit":"month"}}]}`)
		agree(t, a, b)
		eventually(t, "b has the rights for a call", func() bool { return consume(t, b, "bot", 1) })
		links.Cut("a", "b")
		if consume(t, b, "bot", 99) {
			t.Fatal("one of two nodes has spent the whole budget alone")
		}
		if cause := lastCause(t, b, "bot"); cause != "rights" {
			t.Errorf("the cause is %q", cause)
		}
		if detail := detailOf(t, b, "bot", 99); strings.Contains(detail, "redivide") {
			t.Errorf("the denial recommends a new division during a partition: %s", detail)
		}
	})
}

func TestCreditThatStaysLockedHasARemedy(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		a := nodes[0]
		putJSON(t, a, "/v1/policies/bot", `{"limits":[{"name":"credit","capacity":20,"mode":"strict","prepaid":true}]}`)
		agree(t, nodes...)
		eventually(t, "a call passes", func() bool { return consume(t, a, "bot", 5) })
		// Release 0.8.0 has lost rights like this.
		applied, _ := a.replica.Buckets.Policies().Table(api.DefaultTenant).Lookup("bot")
		q := &ratelimit.Request{Tenant: api.DefaultTenant, Agent: "bot"}
		credit, err := a.replica.Buckets.Uncounted(a.public().Now(), q, applied.Plan.Rules[0])
		if err := errors.Join(err, a.replica.Buckets.SpendRights(a.public().Now(), credit.Bucket, 15*ratelimit.Token)); err != nil {
			t.Fatal(err)
		}
		const command = "clawd budget redivide --accept-risk"
		advice := func() (why, status string) {
			_, health := call[wire.Health](t, http.MethodGet, a.HTTPAddr(), "/readyz?verbose", nil)
			return whyOf(t, a, "bot"), fmt.Sprint(health.Checks)
		}
		detail := detailOf(t, a, "bot", 15)
		<-time.After(50 * time.Second)
		if why, status := advice(); strings.Contains(detail+why+status, "redivide") {
			t.Errorf("the command is recommended before a minute has passed: %s; %s; %s", detail, why, status)
		}
		<-time.After(30 * time.Second)
		if why, status := advice(); !strings.Contains(why, command) || !strings.Contains(status, command) {
			t.Errorf("the explanation or the status lacks the command: %s; %s", why, status)
		}
		if detail := detailOf(t, a, "bot", 15); strings.Contains(detail, "redivide") {
			t.Errorf("a denial recommends the command: %s", detail)
		}
		status, done := call[wire.Redivided](t, http.MethodPost, a.HTTPAddr(), "/v1/budgets/redivide", wire.RedivideRequest{AcceptRisk: true})
		if status != http.StatusOK {
			t.Fatalf("the new division is answered with %d %+v", status, done)
		}
		eventually(t, "the credit is usable", func() bool { return consume(t, a, "bot", 15) })
		eventually(t, "the advice ends", func() bool {
			why, status := advice()
			return !strings.Contains(why+status, "redivide")
		})
		if detail := detailOf(t, a, "bot", 1); detail != "1 tokens asked, 0 of 20 left" {
			t.Errorf("spent credit denies with %q", detail)
		}
	})
}

func TestADenialWithoutAPolicyHasItsCause(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		o.DefaultPolicy = ratelimit.Policy{}
		n := openReady(t, o)
		reserve := func(isSidecar bool) (int, wire.HoldDenial) {
			body := wire.HoldRequest{Sidecar: isSidecar, Call: &wire.ModelCall{Model: "m", InputTokens: 10}}
			return call[wire.HoldDenial](t, http.MethodPost, n.HTTPAddr(), "/v1/agents/lost/reservations", body)
		}
		if _, d := reserve(true); d.Cause != wire.CauseUncovered || lastCause(t, n, "lost") != "uncovered" {
			t.Errorf("a sidecar gets %+v, and the explanation says: %s", d, whyOf(t, n, "lost"))
		}
		if status, d := reserve(false); status != http.StatusCreated {
			t.Errorf("another caller has the default limit, and gets %d %+v", status, d)
		}
		turnOff(t, n, wire.EnforcementOffRequest{ForSeconds: 3600, Also: []string{"money"}})
		if status, d := reserve(true); status != http.StatusCreated {
			t.Errorf("without enforcement, a sidecar gets %d %+v", status, d)
		}
	})
}

package node

import (
	"encoding/json"
	"net/http"
	"strconv"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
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

func TestDenialsByPoolsHaveTheirCause(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := openReady(t, peered(t, "a"))
		putJSON(t, n, "/v1/pools/rate", `{"capacity_per_second":1}`)
		putJSON(t, n, "/v1/policies/bot", `{"capacity":1000000,"refill_rate":1,"interval_seconds":1,"pool":"rate"}`)
		eventually(t, "the pool denies", func() bool { return !consume(t, n, "bot", 10) })
		if cause := lastCause(t, n, "bot"); cause != "pool" {
			t.Errorf("a pool denies with the cause %q", cause)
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
	})
}

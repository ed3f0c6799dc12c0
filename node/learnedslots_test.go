package node

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/test/virtual"
)

func queueOfAPI(t *testing.T, n *Node) *wire.PoolQueue {
	t.Helper()
	status, state := call[wire.PoolState](t, http.MethodGet, n.HTTPAddr(), "/v1/pools/api", nil)
	if status != http.StatusOK || state.Queue == nil || state.Queue.LearnedSlots == nil {
		t.Fatalf("%s answers %d with %+v", n.Name(), status, state)
	}
	return state.Queue
}

func sendTurn(t *testing.T, n *Node, id int, state wire.TurnState, milliseconds int64) wire.TurnState {
	t.Helper()
	turn := &wire.Turn{ID: strconv.Itoa(id), State: state, Upstream: "api", InputTokens: milliseconds}
	answer, err := n.public().TakeTurn(t.Context(), api.DefaultTenant, "customer", turn)
	if err != nil {
		t.Fatal(err)
	}
	return answer.State
}

// overloadAPI sends three requests for each one that ends, until the pool has found an overload.
func overloadAPI(t *testing.T, n *Node) {
	t.Helper()
	for ended := 0; queueOfAPI(t, n).LearnedSlots.Reason != "overload"; ended++ {
		if ended == 100 {
			t.Fatalf("the pool has found no overload: %+v", queueOfAPI(t, n).LearnedSlots)
		}
		for i := range 3 {
			sendTurn(t, n, 3*ended+i, wire.TurnWaiting, 0)
		}
		time.Sleep(50 * time.Millisecond) // of the bubble
		sendTurn(t, n, ended, wire.TurnEnded, 50)
	}
}

func metricsOf(t *testing.T, n *Node) string {
	t.Helper()
	response, err := testClient.Get("http://" + n.HTTPAddr() + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// All requests go to the deciding node itself, so no answer tells the other nodes anything.
func TestLearnedSlotsSurviveTheLossAndTheReturnOfTheDecidingNode(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var nodes []*Node
		var options []Options
		start := func(o Options) *Node {
			n, err := Open(t.Context(), o)
			if err != nil {
				t.Fatal(err)
			}
			waitReady(t, n)
			return n
		}
		for _, name := range []string{"a", "b", "c"} {
			options = append(options, peered(t, name, nodes...))
			nodes = append(nodes, start(options[len(nodes)]))
		}
		t.Cleanup(func() {
			for _, n := range nodes {
				closeNode(t, n)
			}
		})
		meet(t, nodes...)
		putJSON(t, nodes[0], "/v1/pools/api", `{"upstream":"api","learn_slots":true}`)
		agree(t, nodes...)
		keeper := queueOfAPI(t, nodes[0]).Node
		at := slices.IndexFunc(nodes, func(n *Node) bool { return n.Name() == keeper })
		overloadAPI(t, nodes[at])
		want := *queueOfAPI(t, nodes[at]).LearnedSlots
		metrics := metricsOf(t, nodes[at])
		for _, line := range []string{
			fmt.Sprintf(`clawd_refill_queue_slots{pool="api",tenant="default"} %d`, want.Slots),
			`clawd_refill_queue_slots_reason{pool="api",reason="overload",tenant="default"} 1`,
			`clawd_refill_queue_slots_reason{pool="api",reason="starting",tenant="default"} 0`,
		} {
			if !strings.Contains(metrics, line+"\n") {
				t.Errorf("the metrics lack %s", line)
			}
		}
		time.Sleep(2 * time.Second) // of the bubble

		crash(t, nodes[at])
		nodes = slices.Delete(nodes, at, at+1)
		for _, n := range nodes {
			if q := queueOfAPI(t, n); *q.LearnedSlots != want || q.Node == keeper {
				t.Fatalf("after the loss of %s, %s has %+v, want %+v", keeper, q.Node, q.LearnedSlots, want)
			}
		}
		for i := range want.Slots + 1 {
			if state := sendTurn(t, nodes[i%2], 1000+i, wire.TurnWaiting, 0); (state == wire.TurnRunning) != (i < want.Slots) {
				t.Fatalf("with %d slots, request %d is %s", want.Slots, i+1, state)
			}
		}

		options[at].Join = []string{nodes[0].GossipAddr()}
		returned := start(options[at])
		nodes = append(nodes, returned)
		meet(t, nodes...)
		eventually(t, "the returned node has the slots", func() bool { return *queueOfAPI(t, returned).LearnedSlots == want })
	})
}

package node

import (
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/test/virtual"
)

const creditOf900 = `{"limits":[{"name":"credit","capacity":900,"mode":"strict","prepaid":true}]}`

func postOK(t *testing.T, n *Node, path string, body any) {
	t.Helper()
	if status, answer := call[any](t, http.MethodPost, n.HTTPAddr(), path, body); status != http.StatusOK {
		t.Errorf("%s is answered with %d %v", path, status, answer)
	}
}

func redivide(t *testing.T, n *Node) {
	t.Helper()
	postOK(t, n, "/v1/budgets/redivide", wire.RedivideRequest{AcceptRisk: true})
}

// spendsExactly checks that the agent can spend an amount in one call, and nothing more.
func spendsExactly(t *testing.T, nodes []*Node, tokens int64) {
	t.Helper()
	agree(t, nodes...)
	eventually(t, fmt.Sprint("the remaining ", tokens, " tokens are usable"), func() bool { return consume(t, nodes[2], "bot", tokens) })
	for _, n := range nodes {
		if consume(t, n, "bot", 1) {
			t.Errorf("a token more than the remaining %d is usable", tokens)
		}
	}
}

func TestARefundAfterANewDivisionReturnsEarlierConsumption(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		putJSON(t, nodes[0], "/v1/policies/bot", creditOf900)
		agree(t, nodes...)
		eventually(t, "a call passes", func() bool { return consume(t, nodes[0], "bot", 500) })
		redivide(t, nodes[0])
		postOK(t, nodes[1], "/v1/agents/bot/refund", map[string]any{"tokens": 400})
		spendsExactly(t, nodes, 800)
	})
}

func TestRefundsAndUsageDuringANewDivisionLockNothing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		putJSON(t, nodes[0], "/v1/policies/bot", creditOf900)
		agree(t, nodes...)
		eventually(t, "a call passes", func() bool { return consume(t, nodes[0], "bot", 500) })
		agree(t, nodes...)
		const changes = 30
		var running sync.WaitGroup
		running.Go(func() { redivide(t, nodes[0]) })
		for i := range changes {
			running.Go(func() { postOK(t, nodes[i%3], "/v1/agents/bot/refund", map[string]any{"tokens": 9}) })
			running.Go(func() {
				postOK(t, nodes[i%3], "/v1/usage", map[string]any{
					"event_id": fmt.Sprint("e", i), "agent": "bot", "model": "m", "consume": true, "input_tokens": 3,
				})
			})
			time.Sleep(7 * time.Millisecond) // of the bubble
		}
		running.Wait()
		spendsExactly(t, nodes, 400+changes*(9-3))
	})
}

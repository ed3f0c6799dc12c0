package node

import (
	"net/http"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/virtual"
)

func TestANodeGetsPoolTokensOfTheOthers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		n := nodes[0]
		pool := ratelimit.Pool{Name: "gpu", CapacityPerSecond: ratelimit.Whole(300)}
		policy := ratelimit.Policy{Name: "bots", Match: "*", Capacity: 1000, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(1), Pool: "gpu"}
		put := func(path string, body any) {
			if status, answer := call[wire.PoolState](t, http.MethodPut, n.HTTPAddr(), path, body); status != http.StatusCreated {
				t.Fatalf("%s is refused with %d: %+v", path, status, answer)
			}
		}
		put("/v1/pools/gpu", pool)
		put("/v1/policies/bots", policy)
		eventually(t, "the nodes admit requests with tokens of each other", func() bool {
			for _, n := range nodes {
				p := n.refill.Pool("default", "gpu")
				if p == nil {
					return false
				}
				if v := p.View(n.now().Mono); v.Transfers.Received < 10 || v.Totals.Admitted == 0 {
					consume(t, n, "bot-"+n.Name(), 10)
					return false
				}
			}
			return true
		})
	})
}

func TestANewPoolOpensAtNodesThatHaveJoinedSinceTheirLastPlan(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var nodes []*Node
		for _, name := range []string{"a", "b", "c"} {
			o := peered(t, name, nodes...)
			o.tuning.refillInterval = time.Hour
			nodes = append(nodes, openReady(t, o))
		}
		meet(t, nodes...)
		putJSON(t, nodes[0], "/v1/pools/gpu", `{"capacity_per_second":1000}`)
		putJSON(t, nodes[0], "/v1/policies/bot", `{"capacity":100,"refill_rate":10,"interval_seconds":1,"pool":"gpu"}`)
		agree(t, nodes...)
		time.Sleep(time.Second) // of the bubble
		if passed := passing(t, nodes, "/v1/agents/bot/consume", `{"tokens":1}`, 30); passed != 30 {
			t.Errorf("%d of 30 calls within the guarantee have passed", passed)
		}
	})
}

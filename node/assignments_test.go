package node

import (
	"strings"
	"testing"

	"github.com/openclaw/clawd/test/virtual"
)

func TestAssignmentsHoldAtAnEdgeNode(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		full, c := openReady(t, peered(t, "a")), edgeCaller{t: t}
		c.want(201, full, `PUT /v1/policies/free {"match":"c:*","limits":[{"name":"small","capacity":10,"window":{"unit":"month"}}]}`)
		c.want(201, full, `PUT /v1/policies/pro {"limits":[{"name":"large","capacity":100000,"window":{"unit":"month"}}]}`)
		c.want(200, full, `PUT /v1/agents/c:1/policy {"policy":"pro"}`)
		c.want(200, full, "POST /v1/agents/c:1/consume?tokens=20") // too little of the plan for a notice
		e := openReady(t, asEdge(t, "e", full))
		c.want(200, e, "POST /v1/agents/c:2/consume?tokens=10")
		c.want(200, full, `PUT /v1/agents/c:2/policy {"policy":"pro","limits":{"large":30}}`)
		c.want(200, full, "DELETE /v1/agents/c:1/policy")
		synced(t, e)
		c.want(429, e, "POST /v1/agents/c:1/consume")
		c.want(200, e, "POST /v1/agents/c:2/consume?tokens=20")
		c.want(429, e, "POST /v1/agents/c:2/consume")
		if n := forwardedBy(t, e); n != 0 {
			t.Errorf("%d calls were forwarded", n)
		}
		log := c.want(200, full, "GET /v1/audit")
		if !strings.Contains(log, "assigned c:2 to pro (large=30)") || !strings.Contains(log, "unassigned c:1 from pro") {
			t.Errorf("the audit log is %s", log)
		}
	})
}

func TestAnAssignedStrictBudgetIsExactInACluster(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a, c := openReady(t, peered(t, "a")), edgeCaller{t: t}
		b := openReady(t, peered(t, "b", a))
		c.want(201, a, `PUT /v1/policies/free {"match":"c:*","mode":"strict","limits":[{"name":"small","capacity":10,"prepaid":true}]}`)
		c.want(201, a, `PUT /v1/policies/pro {"mode":"strict","limits":[{"name":"large","capacity":50,"prepaid":true}]}`)
		c.await(200, a, "POST /v1/agents/c:1/consume?tokens=8")
		c.want(200, a, `PUT /v1/agents/c:1/policy {"policy":"pro"}`)
		c.await(200, b, "GET /v1/agents/c:1/policy")
		c.await(200, b, "POST /v1/agents/c:1/consume?tokens=42")
		c.want(429, a, "POST /v1/agents/c:1/consume")
		c.want(429, b, "POST /v1/agents/c:1/consume")
	})
}

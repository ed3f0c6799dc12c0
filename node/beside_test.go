package node

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/test/virtual"
)

const (
	threeExports = `"policy":{"capacity":3,"refill_rate":3,"interval_seconds":86400,"name":"export"}`
	exportOfC    = `POST /v1/agents/c/consume {` + threeExports + `}`
	tenAMonth    = `"match":"c*","capacity":10,"window":{"unit":"month"}`
	moneyBudget  = `"match":"c*","limits":[{"name":"spend","unit":"money","capacity":"5","window":{"unit":"day"}}]`
)

// limitCaller sends requests to one node.
type limitCaller struct {
	t    *testing.T
	addr string
}

func (c limitCaller) expect(want int, text, request string, header ...string) (body string) {
	c.t.Helper()
	status, body := (edgeCaller{t: c.t}).send(c.addr, request, header...)
	if status != want || !strings.Contains(body, text) {
		c.t.Fatalf("%s has the status %d, want %d and %s: %s", request, status, want, text, body)
	}
	return body
}

// expectPassed repeats a request 12 times.
func (c limitCaller) expectPassed(want int, request string) {
	c.t.Helper()
	passed := 0
	for range 12 {
		if status, _ := (edgeCaller{t: c.t}).send(c.addr, request); status == http.StatusOK {
			passed++
		}
	}
	if passed != want {
		c.t.Fatalf("%s has passed %d times, want %d", request, passed, want)
	}
}

func TestABudgetOfMoneyKeepsTheLimitOfARequestAndItsCount(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := openReady(t, peered(t, "a"))
		c := limitCaller{t, a.HTTPAddr()}
		c.expect(http.StatusOK, `"remaining":2`, exportOfC)
		c.expect(http.StatusCreated, "", `PUT /v1/policies/budget {`+moneyBudget+`}`)
		c.expectPassed(2, exportOfC)
		c.expect(http.StatusTooManyRequests, `"binding":"inline/export"`, exportOfC)
		c.expect(http.StatusOK, `in its limit \"export\"`, "GET /v1/agents/c/explain")

		b := openReady(t, peered(t, "b", a))
		time.Sleep(5 * time.Second) // of the bubble
		for _, n := range []*Node{a, b} {
			c := limitCaller{t, n.HTTPAddr()}
			c.expectPassed(0, exportOfC)
			c.expect(http.StatusOK, `"consumed":3,`, "GET /v1/agents")
		}
	})
}

func TestACallTakesFromItsLimitAndThePolicyOrFromNeither(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := limitCaller{t, openReady(t, peered(t, "a")).HTTPAddr()}
		c.expect(http.StatusCreated, "", `PUT /v1/policies/plan {`+tenAMonth+`}`)
		expectLeft := func(ofPlan, ofLimit string) {
			t.Helper()
			c.expect(http.StatusOK, `"level":`+ofPlan+`,"limit":10,`, "GET /v1/agents/c")
			c.expect(http.StatusOK, "that limit, which has "+ofLimit+" left", "GET /v1/agents/c/explain")
		}
		c.expectPassed(3, exportOfC)
		expectLeft("7", "0")

		c.expect(http.StatusOK, `"refunded":3`, `POST /v1/agents/c/refund {"tokens":3,`+threeExports+`}`)
		expectLeft("10", "3")

		hold := c.expect(http.StatusCreated, "", `POST /v1/agents/c/reservations {"tokens":3,`+threeExports+`}`)
		expectLeft("7", "0")
		_, id, _ := strings.Cut(hold, `"id":"`)
		id, _, _ = strings.Cut(id, `"`)
		c.expect(http.StatusOK, "", `POST /v1/reservations/`+id+`/settle {"tokens":1}`)
		expectLeft("9", "2")

		const check = `{"agent":"c",` + threeExports + `}`
		c.expect(http.StatusTooManyRequests, "", `POST /v1/consume {"atomic":true,"checks":[`+check+","+check+","+check+`]}`)
		c.expect(http.StatusOK, "", `POST /v1/consume {"checks":[`+check+`]}`, "Idempotency-Key", "report", wire.HeaderUsageAge, "10-10")
		expectLeft("8", "1")

		c.expectPassed(8, "POST /v1/agents/c/consume")
		c.expect(http.StatusTooManyRequests, `"binding":"plan"`, exportOfC)
		expectLeft("0", "1")
	})
}

func TestACallWaitsForItsOwnLimitWithoutDelayingOthers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := limitCaller{t, openReady(t, peered(t, "a")).HTTPAddr()}
		c.expect(http.StatusCreated, "", `PUT /v1/policies/plan {`+tenAMonth+`}`)
		const slow = `POST /v1/agents/c/consume?wait_ms=30000 {"policy":{"capacity":1,"refill_rate":1,"interval_seconds":20}}`
		c.expect(http.StatusOK, "", slow)
		began := time.Now()
		waited := make(chan int)
		go func() {
			status, _ := (edgeCaller{t: t}).send(c.addr, slow)
			waited <- status
		}()
		time.Sleep(time.Second) // of the bubble
		c.expect(http.StatusOK, "", strings.Replace(slow, `"capacity":1`, `"capacity":2`, 1))
		c.expect(http.StatusOK, "", "POST /v1/agents/c/consume?wait_ms=30000")
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("calls without the limit have waited until %v", took)
		}
		if status := <-waited; status != http.StatusOK || time.Since(began) < 19*time.Second {
			t.Errorf("the waiting call has the status %d after %v", status, time.Since(began))
		}
	})
}

func TestAWriteWithoutAModeKeepsAPlanThatReplacesLimits(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := limitCaller{t, openReady(t, peered(t, "a")).HTTPAddr()}
		const replaces = `"inline":"policy"`
		c.expect(http.StatusCreated, replaces, `PUT /v1/policies/plan {`+replaces+`,`+tenAMonth+`}`)
		c.expect(http.StatusOK, replaces, `PUT /v1/policies/plan {`+tenAMonth+`}`)
		c.expectPassed(10, exportOfC)
		c.expect(http.StatusCreated, replaces, `PUT /v1/policies/member {"parent":"plan"}`)

		c.expect(http.StatusOK, `"allow_inline":true`, `PUT /v1/policies/plan {"inline":"request",`+tenAMonth+`}`)
		c.expectPassed(3, exportOfC)
		c.expect(http.StatusBadRequest, "remove allow_inline", `PUT /v1/policies/plan {"inline":"both","allow_inline":true,`+tenAMonth+`}`)
		if body := c.expect(http.StatusOK, "", `PUT /v1/policies/plan {`+tenAMonth+`}`); strings.Contains(body, "inline") {
			t.Errorf("callers can still bypass the plan: %s", body)
		}
	})
}

func TestAnEdgeNodeAppliesBothLimits(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := openReady(t, peered(t, "a"))
		home := limitCaller{t, n.HTTPAddr()}
		home.expect(http.StatusCreated, "", `PUT /v1/policies/budget {`+moneyBudget+`}`)
		edge := openReady(t, asEdge(t, "e", n))
		openTunnel(t, edge)
		limitCaller{t, edge.HTTPAddr()}.expectPassed(3, exportOfC)
		time.Sleep(5 * time.Second) // of the bubble
		home.expectPassed(0, exportOfC)
		home.expect(http.StatusOK, `"consumed":3,`, "GET /v1/agents")
	})
}

func TestAPolicyReplacesTheLimitOfARequestBesideThePreviousRelease(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := openReady(t, peered(t, "a"))
		c := limitCaller{t, a.HTTPAddr()}
		c.expect(http.StatusCreated, "", `PUT /v1/policies/budget {`+moneyBudget+`}`)
		older := openReady(t, releasesAgo(1, peered(t, "b", a)))
		time.Sleep(5 * time.Second) // of the bubble
		// The edge node may choose this member as its home, and the real release reports no upgrade.
		older.replica.Buckets.SetHasOlderMember(true)
		edge := openReady(t, asEdge(t, "e", a))
		openTunnel(t, edge)
		c.expectPassed(12, exportOfC)
		limitCaller{t, edge.HTTPAddr()}.expectPassed(12, exportOfC)
		if err := older.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second) // of the bubble
		c.expectPassed(3, exportOfC)
	})
}

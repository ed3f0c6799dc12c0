package node

import (
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/test/virtual"
)

const exportLimit = `"policy":{"capacity":3,"interval_seconds":60,"algorithm":"sliding-window","name":"export","independent":true}`

func TestAnIndependentLimitAppliesBesideAPlan(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := openReady(t, peered(t, "a"))
		addr := n.HTTPAddr()
		expect := func(want int, text, request string, header ...string) {
			t.Helper()
			if status, body := (edgeCaller{t: t}).send(addr, request, header...); status != want || !strings.Contains(body, text) {
				t.Fatalf("%s has the status %d, want %d and %s: %s", request, status, want, text, body)
			}
		}
		expect(http.StatusCreated, "", `PUT /v1/policies/plan {"match":"c*","capacity":100,"window":{"unit":"month"},"mode":"strict"}`)
		const export = `POST /v1/agents/c/consume {` + exportLimit + `}`
		expect(http.StatusOK, `"remaining":2`, export)
		expect(http.StatusOK, `"remaining":1`, `POST /v1/consume {"atomic":true,"checks":[{"agent":"c",`+exportLimit+`}]}`)
		expect(http.StatusOK, `"remaining":0`, `POST /v1/consume {"checks":[{"agent":"c",`+exportLimit+`}]}`,
			"Idempotency-Key", "report", wire.HeaderUsageAge, "10-10")
		expect(http.StatusTooManyRequests, "", export)
		expect(http.StatusOK, `"refunded":1`, `POST /v1/agents/c/refund {"tokens":1,`+exportLimit+`}`)
		expect(http.StatusOK, `"remaining":0`, export, "Idempotency-Key", "once")
		expect(http.StatusOK, `"name":"export"`, "GET /v1/agents/c")
		expect(http.StatusOK, `"remaining":99`, "POST /v1/agents/c/consume")
		expect(http.StatusOK, `"limit":3`, `POST /v1/agents/c/consume?wait_ms=60000 {`+exportLimit+`}`)

		for _, request := range []string{
			`POST /v1/agents/c/consume {"amounts":{"money":"1"},` + exportLimit + `}`,
			`POST /v1/agents/c/consume {"model":"m",` + exportLimit + `}`,
			`POST /v1/consume {"checks":[{"agent":"c","model":"m",` + exportLimit + `}]}`,
			`POST /v1/agents/c/reservations {"tokens":1,` + exportLimit + `}`,
			strings.Replace(export, `"name":"export",`, "", 1),
		} {
			expect(http.StatusBadRequest, "policy.independent", request)
		}

		expect(http.StatusOK, "", `POST /v1/agents/c3/stop {"reason":"abuse"}`)
		expect(http.StatusTooManyRequests, "abuse", strings.Replace(export, "/c/", "/c3/", 1))

		edge := openReady(t, asEdge(t, "e", n))
		openTunnel(t, edge)
		addr = edge.HTTPAddr()
		for _, status := range []int{http.StatusOK, http.StatusOK, http.StatusOK, http.StatusTooManyRequests} {
			expect(status, `"limit":3`, strings.Replace(export, "/c/", "/c2/", 1))
		}
	})
}

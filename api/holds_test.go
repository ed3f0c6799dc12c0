package api_test

import (
	"strings"
	"testing"

	"github.com/openclaw/clawd/api"
)

func TestHolds(t *testing.T) {
	const first = `{"id":"h1","agent":"bot","state":"open","tokens":100,"used":0,"charged":100,"returned":0,"overrun":0,"expires_at":"2026-01-31T12:00:00Z","on_expiry":"estimate"}`
	newBench(t, api.Options{}).run([]exchange{
		{"POST /v1/agents/bot/reservations", `{"tokens":100}`, nil, 201, `{"id":"h1","allowed":true,"agent":"bot","tokens":100,"limit":1000,"remaining":900,"retry_after_ms":0,"reset_ms":360000,"expires_at":"2026-01-31T12:00:00Z","on_expiry":"estimate"}`},
		{
			"POST /v1/agents/bot/reservations", `{"estimate":"auto","model":"m","input_tokens":10,"max_tokens":40,"ttl_seconds":60,"on_expiry":"cancel"}`, nil, 201,
			`{"id":"h2","allowed":true,"agent":"bot","tokens":30,"limit":1000,"remaining":870,"retry_after_ms":0,"reset_ms":468000,"expires_at":"2026-01-31T12:00:00Z","on_expiry":"cancel","estimate":{"output_tokens":20,"source":"agent","samples":30,"coverage":0.5}}`,
		},
		{"POST /v1/agents/bot/reservations", `{"tokens":900}`, nil, 429, `{"type":"https://iana.org/…`},
		{"POST /v1/agents/bot/reservations", `{"tokens":1}`, nil, 429, `{"type":"https://iana.org/assignments/http-problem-types#quota-exceeded","title":"Quota exceeded","status":429,"detail":"2 holds of the agent are open, which is its limit; settle or cancel one","violated-policies":["default"],"allowed":false,"agent":"bot","tokens":1,…`},
		{"GET /v1/agents/bot/reservations?limit=1", "", nil, 200, `{"holds":[` + first + `],"next":"h1"}`},
		{"GET /v1/agents/bot/reservations?after=h2", "", nil, 200, `{"holds":[]}`},
		{"GET /v1/reservations/h1", "", nil, 200, first},
		{"POST /v1/reservations/h1/settle", `{"tokens":20,"final":false}`, nil, 200, `{"id":"h1","agent":"bot","state":"open","tokens":100,"used":20,"charged":100,…`},
		{"POST /v1/reservations/h1/settle", `{"usage":{"model":"m","input_tokens":100,"output_tokens":30}}`, nil, 200, `{"id":"h1","agent":"bot","state":"settled","tokens":100,"used":130,"charged":130,"returned":0,"overrun":30,"expires_at":"2026-01-31T12:00:00Z","on_expiry":"estimate","usage":{"event_id":"h1","items":[]}}`},
		{"POST /v1/reservations/h1/settle", `{"tokens":130}`, nil, 200, `{"id":"h1","agent":"bot","state":"settled","tokens":100,"used":130,"charged":130,"returned":0,"overrun":30,"expires_at":"2026-01-31T12:00:00Z","on_expiry":"estimate","repeated":true}`},
		{"POST /v1/reservations/h1/settle", `{"tokens":131}`, nil, 409, `{…`},
		{"DELETE /v1/reservations/h2", "", nil, 200, `{"id":"h2","agent":"bot","state":"cancelled","tokens":30,"used":0,"charged":0,"returned":30,…`},
		{"GET /v1/reservations/h9", "", nil, 404, `{…`},
		{"POST /v1/reservations/h9/settle", `{"tokens":1}`, nil, 404, `{…`},
		{"DELETE /v1/reservations/h9", "", nil, 404, `{…`},
	})
}

func TestBadHolds(t *testing.T) {
	b := newBench(t, api.Options{})
	for _, c := range [][3]string{
		{"reservations", ``, `body is empty`},
		{"reservations", `null`, `body must be a JSON object`},
		{"reservations", `{}`, `tokens is missing`},
		{"reservations", `{"tokens":0}`, `tokens must be`},
		{"reservations", `{"tokens":1e30}`, `tokens must be a whole number`},
		{"reservations", `{"tokens":9007199255}`, `tokens must be`},
		{"reservations", `{"tokens":1,"ttl_seconds":0}`, `ttl_seconds must be between 1 and 86400`},
		{"reservations", `{"tokens":1,"ttl_seconds":9223372036854775807}`, `ttl_seconds must be between 1 and 86400`},
		{"reservations", `{"tokens":1,"on_expiry":"shrug"}`, `on_expiry must be estimate or cancel`},
		{"reservations", `{"tokens":1,"model":"m"}`, `estimate must be \"auto\" when model`},
		{"reservations", `{"estimate":"auto","tokens":1}`, `tokens does not go with estimate`},
		{"reservations", `{"estimate":"guess"}`, `estimate must be \"auto\"`},
		{"reservations", `{"estimate":"auto","max_tokens":5}`, `model is empty`},
		{"reservations", `{"estimate":"auto","model":"m"}`, `max_tokens must be between 1`},
		{"reservations", `{"estimate":"auto","model":"m","input_tokens":-1,"max_tokens":5}`, `input_tokens must be between 0`},
		{"reservations", `{"estimate":"auto","model":"m","input_tokens":9007199254,"max_tokens":1}`, `max_tokens must be between 1`},
		{"reservations", `{"tokens":1,"policy":{"capacity":0,"refill_rate":1,"interval_seconds":1}}`, `policy.capacity must be`},
		{"reservations", `{"tokens":1,"id":"x"}`, `id is not a known field`},
		{"settle", `{}`, `tokens is missing`},
		{"settle", `{"tokens":-1}`, `tokens must be between 0`},
		{"settle", `{"tokens":1,"ttl_seconds":86401}`, `ttl_seconds must be between`},
		{"settle", `{"usage":{}}`, `usage.model is empty`},
		{"settle", `{"usage":{"model":"m","event_id":"a\u0001"}}`, `usage.event_id has a control character`},
		{"settle", `{"usage":{"model":"m","cached_input_tokens":5}}`, `usage.cached_input_tokens must`},
		{"settle", `{"usage":{"model":"m","input_tokens":9007199254,"output_tokens":9}}`, `tokens cannot be the input and output of usage`},
	} {
		path := "/v1/agents/bot/reservations"
		if c[0] == "settle" {
			path = "/v1/reservations/h1/settle"
		}
		res, answer := b.do("POST "+path, c[1])
		if res.StatusCode != 400 || !strings.Contains(answer, `"detail":"`+c[2]) {
			t.Errorf("%s: %d %s", c[1], res.StatusCode, answer)
		}
	}
	if b.backend.calls != 0 {
		t.Error("something bad reached the backend")
	}
}

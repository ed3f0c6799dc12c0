package api_test

import (
	"strings"
	"testing"

	"github.com/openclaw/clawd/api"
)

func TestIdempotencyKeys(t *testing.T) {
	b := newBench(t, api.Options{})
	const path, answer = "POST /v1/agents/a/consume", `{"allowed":true,"agent":"a","tokens":5,"limit":1000,"remaining":995,…`
	b.run([]exchange{
		{path, `{"tokens":5}`, []string{"Idempotency-Key: k"}, 200, answer},
		{path, `{"tokens":5}`, []string{`Idempotency-Key: "k"`}, 200, answer},
		{path + "?wait_ms=5", `{"tokens":5}`, []string{"Idempotency-Key: k"}, 200, answer},
		{path + "?attempt=2", `{"tokens":5}`, []string{"Idempotency-Key: k"}, 200, answer},
		{path, `{"tokens":6}`, []string{"Idempotency-Key: k"}, 422, `{"type":"about:blank","title":"Unprocessable Entity","status":422,…`},
		{path + "?tokens=5", ``, []string{"Idempotency-Key: k"}, 422, `{"type":"about:blank","title":"Unprocessable Entity","status":422,…`},
		{path, `{"tokens":5}`, []string{"Idempotency-Key: other"}, 200, `{"allowed":true,"agent":"a","tokens":5,"limit":1000,"remaining":990,…`},
		{path, `{"tokens":1000}`, []string{"Idempotency-Key: denied"}, 429, `{…`},
		{path, `{"tokens":1000}`, []string{"Idempotency-Key: denied"}, 429, `{…`},
		{path, `{"tokens":5}`, []string{`Idempotency-Key: "a key"`}, 200, `{"allowed":true,"agent":"a","tokens":5,"limit":1000,"remaining":985,…`},
		{path, `{"tokens":5}`, []string{`Idempotency-Key: "a key"`}, 200, `{"allowed":true,"agent":"a","tokens":5,"limit":1000,"remaining":985,…`},
	})
	for _, bad := range []string{`""`, "a b", "\u00e9", strings.Repeat("x", 256)} {
		b.run([]exchange{{path, `{"tokens":5}`, []string{"Idempotency-Key: " + bad}, 400, `{"type":"about:blank","title":"Bad Request","status":400,"detail":"Idempotency-Key must be 1 to 255 visible ASCII characters; with spaces, it must be in double quotes",…`}})
	}
	many := `{"checks":[` + strings.Repeat(`{"agent":"a"},`, 256) + `{"agent":"a"}]}`
	b.run([]exchange{{"POST /v1/consume", many, []string{"Idempotency-Key: m"}, 400, `{"type":"about:blank","title":"Bad Request","status":400,"detail":"Idempotency-Key goes with at most 256 checks",…`}})
}

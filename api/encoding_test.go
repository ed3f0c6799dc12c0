package api_test

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/test/variant"
)

// However the file that a client sends was saved, the answer is the same on every route. Values of the
// store are bytes and stay as they are.
func TestBodiesInEveryEncoding(t *testing.T) {
	h, err := api.NewPublic(api.Options{Public: newDouble()})
	if err != nil {
		t.Fatal(err)
	}
	do := func(call, body string) (status int, answer string) {
		method, path, _ := strings.Cut(call, " ")
		r := httptest.NewRequest(method, path, strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w.Code, w.Body.String()
	}
	calls := 0
	rapid.Check(t, func(t *rapid.T) {
		calls++
		for _, c := range []struct{ call, body, want string }{
			{"POST /v1/agents/a%d/consume", "{\n\"tokens\": 5\n}\n", `"tokens":5`},
			{"POST /v1/consume", "{\"checks\": [{\"agent\": \"a%[1]d\", \"tokens\": 2}]}", `"tokens":2`},
			{"POST /v1/usage", "{\"event_id\": \"e%[1]d\",\n \"agent\": \"zoë\", \"model\": \"m\", \"input_tokens\": 7}", `"agent":"zoë"`},
			{"PUT /v1/policies/p%d", "{\"match\": \"zoë-*\", \"capacity\": 5, \"refill_rate\": 5, \"interval_seconds\": 60}\n", `"match":"zoë-*"`},
		} {
			call, body := c.call, c.body
			if strings.Contains(call, "%") {
				call = fmt.Sprintf(call, calls)
			}
			if strings.Contains(body, "%") {
				body = fmt.Sprintf(body, calls)
			}
			status, answer := do(call, string(variant.File(t, body)))
			if status > 201 || !strings.Contains(answer, c.want) {
				t.Fatalf("%s: %d %s", call, status, answer)
			}
		}
	})
	for _, value := range []string{"\ufeff{}", "\xff\xfe{\x00}\x00"} {
		if status, answer := do("PUT /v1/kv/k", value); status > 204 {
			t.Fatalf("%d %s", status, answer)
		}
		if _, answer := do("GET /v1/kv/k", ""); answer != value {
			t.Errorf("the value %q became %q", value, answer)
		}
	}
}

func TestCloudEventWithAWronglyCasedAttribute(t *testing.T) {
	newBench(t, api.Options{}).run([]exchange{{
		"POST /v1/usage", `{"specversion":"1.0","id":"1","source":"s","type":"t","Time":"2026-01-31T12:00:00Z","data":{"agent":"a","model":"m"}}`,
		[]string{"Content-Type: application/cloudevents+json"},
		400, `{"type":"about:blank","title":"Bad Request","status":400,"detail":"Time must be written time",…`,
	}})
}

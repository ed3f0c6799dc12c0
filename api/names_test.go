package api_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
)

// Clients remove . and .. from a path. Such names cannot be created, but existing ones can be read and deleted.
func TestDotNames(t *testing.T) {
	b := newBench(t, api.Options{})
	const dots = "%2E%2E"
	for _, c := range []struct{ line, body string }{
		{"POST /v1/agents/" + dots + "/consume", ""},
		{"POST /v1/agents/%2E/reservations", `{"tokens":1}`},
		{"POST /v1/consume", `{"checks":[{"agent":".."}]}`},
		{"POST /v1/usage", `{"event_id":"e","agent":".","model":"m"}`},
		{"PUT /v1/policies/" + dots, `{"capacity":1,"refill_rate":1,"interval_seconds":1}`},
		{"PUT /v1/kv/" + dots, "x"},
		{"POST /v1/kv/" + dots + "/increment", ""},
		{"POST /v1/kv", `{"operations":[{"op":"put","key":"..","value":"x"}]}`},
	} {
		if res, answer := b.do(c.line, c.body); res.StatusCode != http.StatusBadRequest || !strings.Contains(answer, "which clients remove from paths") {
			t.Errorf("%s: %d %s", c.line, res.StatusCode, answer)
		}
	}
	for _, line := range []string{"GET /v1/kv/" + dots, "DELETE /v1/kv/" + dots, "DELETE /v1/policies/" + dots, "DELETE /v1/agents/" + dots} {
		b.backend.keys[".."] = api.Record{Key: "..", Value: []byte("x"), Version: "v1"}
		b.backend.policies[".."] = wire.Policy{Name: ".."}
		b.backend.consumed[".."] = 1
		if res, answer := b.do(line, ""); res.StatusCode >= 300 {
			t.Errorf("%s: %d %s", line, res.StatusCode, answer)
		}
	}
}

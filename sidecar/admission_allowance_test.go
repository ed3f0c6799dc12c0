package sidecar_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/clawd/sidecar"
)

// A token for each byte would make the allowance of a long prompt four times too large, and strand that much of the budget.
func TestTheCountOfTheProviderLowersAnAllowance(t *testing.T) {
	inBothCapped(t, sidecar.Settings{LowerOutput: true}, dollars("0.50", `,"unknown_cost":"assume"`), func(t *testing.T, c *capped) {
		const tools = `"tools":[{"type":"web_fetch_20250910","max_uses":1},{"type":"mcp_toolset"}]`
		body := `{"model":"m","max_tokens":1000,` + tools + `,"messages":[{"role":"user","content":"` + strings.Repeat("word", 20_000) + `"}]}`
		for _, step := range []struct{ count, status int }{{0, http.StatusPaymentRequired}, {20_000, http.StatusOK}} {
			c.count.Store(int64(step.count))
			if resp, text := c.post(c.sidecars[0]+"/p/v1/messages", body); resp.StatusCode != step.status {
				t.Errorf("with a count of %d: got %d %s", step.count, resp.StatusCode, text)
			}
		}
	})
}

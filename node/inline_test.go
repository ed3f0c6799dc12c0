package node

import (
	"net/http"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

func TestACallerCannotReplaceAStoredLimit(t *testing.T) {
	t.Parallel()
	n := open(t, peered(t, "a"))
	waitReady(t, n)
	store := func(inline *bool) {
		t.Helper()
		p := wire.Policy{Name: "bots", Match: "bot:*", Capacity: 5, RefillRate: ratelimit.Whole(5), IntervalSeconds: ratelimit.Whole(86400), AllowInline: inline}
		if _, err := n.service.PutPolicy(t.Context(), api.DefaultTenant, p, api.Condition{}); err != nil {
			t.Fatal(err)
		}
	}
	const path, own = "/v1/agents/bot:1/consume", `{"tokens":3,"policy":{"capacity":1000,"refill_rate":1000,"interval_seconds":1}}`
	store(nil)
	for i, want := range []int{http.StatusOK, http.StatusTooManyRequests} {
		if status, policy, limit := decision(t, n, path, own); status != want || !strings.HasPrefix(policy, `"bots"`) || limit != 5 {
			t.Errorf("call %d: %d by %s, limit %d; want %d by the stored policy", i, status, policy, limit, want)
		}
	}
	words := strings.Join(explanation(t, n, "bot:1", "").Why, "\n")
	if want := "2 calls sent a limit of 1000 tokens, with a refill of 1000 every 1 s. This node ignored it"; !strings.Contains(words, want) {
		t.Errorf("the reasons do not say %q:\n%s", want, words)
	}
	yes := true
	store(&yes)
	if status, policy, _ := decision(t, n, path, own); status != http.StatusOK || !strings.HasPrefix(policy, `"inline"`) {
		t.Errorf("with allow_inline: %d by %s", status, policy)
	}
	x := explanation(t, n, "bot:1", "")
	if len(x.Policies) != 2 || x.Policies[0].Name != "inline" || !x.Policies[0].InForce || x.Policies[1].InForce {
		t.Errorf("policies: %+v", x.Policies)
	}
	if applied, ignored := testutil.ToFloat64(n.telemetry.InlineApplied), testutil.ToFloat64(n.telemetry.InlineIgnored); applied != 1 || ignored != 2 {
		t.Errorf("metrics: %v applied, %v ignored", applied, ignored)
	}
}

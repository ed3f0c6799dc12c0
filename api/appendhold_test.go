package api

import (
	"bytes"
	"encoding/json"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

func TestHoldsAreWrittenAsTheLibraryWould(t *testing.T) {
	same := func(written []byte, v any) {
		t.Helper()
		var b bytes.Buffer
		enc := json.NewEncoder(&b)
		enc.SetEscapeHTML(false)
		if err := enc.Encode(v); err != nil || string(written) != b.String() {
			t.Errorf("written %sand by the library %s%v", written, &b, err)
		}
	}
	money := &wire.HoldMoney{Held: 1, Used: 25 * rating.Unit, Charged: 1_500_000_000, Returned: 0, Overrun: 3}
	half := 0.5
	for _, agent := range []string{"bot", "caf\u00e9", "日本"} {
		for _, rare := range []bool{false, true} {
			a := wire.SettleResponse{
				Hold:     wire.Hold{ID: "06h0", Agent: agent, State: "settled", Tokens: 1, Used: 2, Charged: 3, Returned: 4, Overrun: 5, ExpiresAt: 1_769_860_800_123, OnExpiry: "cancel", Late: rare},
				Repeated: rare,
			}
			d := HoldDecision{ID: "06h0", Tokens: 7, ExpiresAt: 1_769_860_800_000, OnExpiry: "estimate"}
			d.Allowed, d.Capacity, d.Remaining, d.Policy = true, 9*ratelimit.Token, 2*ratelimit.Token, "p"
			if rare {
				a.Money, a.Usage = money, &wire.UsageResult{EventID: "e", Items: []wire.Item{}}
				d.Estimate = &wire.HoldEstimate{OutputTokens: 5, Source: "agent", Samples: 30, Coverage: &half}
			}
			same(appendSettled(nil, &a), a)
			decision := wire.Decision{Allowed: true, Agent: agent, Tokens: 7, Limit: 9, Remaining: 2}
			same(appendGranted(nil, agent, &d), wire.HoldGranted{ID: "06h0", Decision: decision, ExpiresAt: d.ExpiresAt, OnExpiry: d.OnExpiry, Estimate: d.Estimate})

			d.Allowed, d.RetryAfter = false, 1500*time.Millisecond
			decision.Allowed, decision.RetryAfterMS = false, 1500
			problem := wire.Problem{Type: wire.ProblemQuotaExceeded, Title: "Quota exceeded", Status: 429, Detail: "7 tokens asked, 2 of 9 left", Violated: []string{"p"}}
			if rare {
				d.Open, problem.Detail = 3, "3 holds of the agent are open, which is its limit; settle or cancel one"
			}
			same(appendHoldDenial(nil, agent, &d), wire.Denial{Problem: problem, Decision: decision})
		}
	}
}

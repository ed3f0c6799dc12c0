package node

import (
	"strings"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

func TestAnExplanationOfSeveralLimits(t *testing.T) {
	t.Parallel()
	a := open(t, peered(t, "a"))
	waitReady(t, a)
	day := ratelimit.Terms{Window: &ratelimit.Window{Unit: ratelimit.Daily}}
	for _, p := range []wire.Policy{
		{Name: "acme", Limits: []ratelimit.LimitSpec{{Name: "spend", Unit: ratelimit.Money, Capacity: ratelimit.WholeQuantity(5), Terms: day}}},
		{Name: "bots", Match: "bot:*", Parent: "acme", Limits: []ratelimit.LimitSpec{
			{Name: "each", Scope: ratelimit.ScopeSession, Capacity: ratelimit.WholeQuantity(10), Terms: day},
		}},
	} {
		if _, err := a.service.PutPolicy(t.Context(), api.DefaultTenant, p, api.Condition{}); err != nil {
			t.Fatal(err)
		}
	}
	for query, want := range map[string][]string{
		"?tokens=3":             {"allow a call for 3 tokens now", `Limit "acme/spend" has $5.00 of $5.00 left for the team "acme".`},
		"?money=5.01":           {`"acme/spend"`, "($5.00), so it can never be allowed"},
		"?tokens=3&session=s":   {`Limit "bots/each" has 10 of 10 tokens left for the session.`},
		"?tokens=11&session=s":  {"(10 tokens), so it can never be allowed"},
		"?money=5&session=late": {"allow a call for $5.00 now"},
	} {
		x := explanation(t, a, "bot:1", query)
		words := strings.Join(x.Why, "\n")
		for _, w := range want {
			if !strings.Contains(words, w) {
				t.Errorf("%s: the reasons do not say %q:\n%s", query, w, words)
			}
		}
		if strings.Contains(query, "session") != strings.Contains(words, "bots/each") {
			t.Errorf("%s: limits of sessions:\n%s", query, words)
		}
	}
}

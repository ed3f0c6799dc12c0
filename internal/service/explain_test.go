package service

import (
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

func TestAnExplanationSaysWhatDecides(t *testing.T) {
	a := newRestUser(t)
	for _, p := range []wire.Policy{
		{Name: "all", Match: "*", Capacity: 5, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(3600)},
		{Name: "bots", Match: "bot:*", Capacity: 10, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(3600)},
	} {
		if _, err := a.service.Admin.PutPolicy(t.Context(), api.DefaultTenant, p, api.Condition{}); err != nil {
			t.Fatal(err)
		}
	}
	x := a.explanation("bot:1", "?tokens=3")
	if x.LastDenial != nil || x.State.WouldAllow == nil || !*x.State.WouldAllow {
		t.Errorf("a new agent: %+v", x)
	}
	if len(x.Policies) != 2 || x.Policies[0].Name != "bots" || !x.Policies[0].InForce || x.Policies[1].InForce {
		t.Errorf("policies: %+v", x.Policies)
	}
	if !a.consume("bot:1", 9) || a.consume("bot:1", 4) || a.consume("bot:1", 4) {
		t.Fatal("9 of 10 should pass, then 4 should not")
	}
	x = a.explanation("bot:1", "?tokens=4")
	d := x.LastDenial
	if d == nil || d.Tokens != 4 || d.Remaining != 1 || d.Policy != "bots" || d.Count != 2 {
		t.Fatalf("last denial: %+v", d)
	}
	// Three tokens are missing at one an hour; moments have passed since.
	if d.Passes == nil || *d.Passes || *d.PassesInMS > 3*3600_000 || *d.PassesInMS < 3*3600_000-60_000 {
		t.Errorf("when it passes: %+v", d)
	}
	words := strings.Join(x.Why, "\n")
	for _, want := range []string{
		"A call for 4 tokens would be denied now: the bucket has 1 of 10 tokens.", "ago: a call for 4 tokens, with 1 token left in the limit \"bots\".",
		`The policy "bots" applies, because its pattern "bot:*" matches. It is the most specific of 2`, "the consumption on 1 node.",
	} {
		if !strings.Contains(words, want) {
			t.Errorf("the reasons do not say %q:\n%s", want, words)
		}
	}
	if !regexp.MustCompile(`call can pass in (3 h|2 h 59 min)`).MatchString(words) {
		t.Errorf("no time until the tokens are there:\n%s", words)
	}
	if x := a.explanation("bot:1", "?tokens=11"); !strings.Contains(x.Why[0], "can never be allowed") || x.State.RetryAfterMS < 0 {
		t.Errorf("more than the bucket holds: %q, retry after %d", x.Why[0], x.State.RetryAfterMS)
	}
	if x := a.explanation("other", ""); x.Policies[0].Name != "all" || x.LastDenial != nil {
		t.Errorf("other: %+v", x)
	}
}

func TestADenialByAnInlinePolicyOrABatchIsRemembered(t *testing.T) {
	a := newRestUser(t)
	p := a.service
	c := check("x", 5)
	c.Inline = inline(5)
	if d, err := p.Consume(t.Context(), c, nil); err != nil || !d.Allowed {
		t.Fatal(d, err)
	}
	if d, err := p.Consume(t.Context(), c, nil); err != nil || d.Allowed {
		t.Fatal(d, err)
	}
	if d := a.explanation("x", "").LastDenial; d == nil || d.Passes == nil || *d.Passes || d.Tokens != 5 {
		t.Errorf("inline: %+v", d)
	}
	out := make([]api.Decision, 3)
	if _, err := p.ConsumeBatch(t.Context(), checks(check("y", 1000), check("y", 1), check("z", 1)), false, nil, out); err != nil {
		t.Fatal(err)
	}
	if d := a.explanation("y", "").LastDenial; d == nil || d.Tokens != 1 || d.Count != 1 {
		t.Errorf("batch: %+v", d)
	}
	if d := a.explanation("z", "").LastDenial; d != nil {
		t.Errorf("z was never denied: %+v", d)
	}
}

func TestAnExplanationNamesTheLimitThatBinds(t *testing.T) {
	a := newRestUser(t)
	whole := ratelimit.WholeQuantity
	for _, p := range []wire.Policy{
		{Name: "team", Limits: []ratelimit.LimitSpec{{Name: "tokens", Capacity: whole(50), Terms: ratelimit.Terms{Window: &ratelimit.Window{Unit: ratelimit.Monthly}}}}},
		{Name: "member", Match: "member-*", Capacity: 80, RefillRate: ratelimit.Whole(80), IntervalSeconds: ratelimit.Whole(1), Parent: "team"},
	} {
		if _, err := a.service.Admin.PutPolicy(t.Context(), api.DefaultTenant, p, api.Condition{}); err != nil {
			t.Fatal(err)
		}
	}
	if x := a.explanation("member-1", ""); !strings.HasPrefix(x.Why[0], "The limits allow a call now.") {
		t.Errorf("at first: %q", x.Why)
	}
	if !a.consume("member-1", 45) || a.consume("member-1", 20) {
		t.Fatal("45 of 50 should pass, then 20 should not")
	}
	words := strings.Join(a.explanation("member-1", "?tokens=20").Why, "\n")
	for _, want := range []string{`Limit "team/tokens" denies a call for 20 tokens now: it has 5 of 50 tokens left.`, `a refill of 80 every 1 s. The limits of its parent "team" also apply.`} {
		if !strings.Contains(words, want) {
			t.Errorf("the reasons do not say %q:\n%s", want, words)
		}
	}
	if x := a.explanation("member-1", "?tokens=5"); !strings.HasPrefix(x.Why[0], "The limits allow a call for 5 tokens now.") {
		t.Errorf("5 of 5: %q", x.Why[0])
	}
}

func TestAnExplanationOfSeveralLimits(t *testing.T) {
	a := newRestUser(t)
	day := ratelimit.Terms{Window: &ratelimit.Window{Unit: ratelimit.Daily}}
	for _, p := range []wire.Policy{
		{Name: "acme", Limits: []ratelimit.LimitSpec{{Name: "spend", Unit: ratelimit.Money, Capacity: ratelimit.WholeQuantity(5), Terms: day}}},
		{Name: "bots", Match: "bot:*", Parent: "acme", Limits: []ratelimit.LimitSpec{
			{Name: "each", Scope: ratelimit.ScopeSession, Capacity: ratelimit.WholeQuantity(10), Terms: day},
		}},
	} {
		if _, err := a.service.Admin.PutPolicy(t.Context(), api.DefaultTenant, p, api.Condition{}); err != nil {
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
		x := a.explanation("bot:1", query)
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

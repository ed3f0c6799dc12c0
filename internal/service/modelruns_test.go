package service

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// bill holds a call, and settles it twice as an SDK would, with the answer of its provider.
func (c *capped) bill(call client.ModelCall, answer string) (held, billed rating.Nano) {
	c.t.Helper()
	d := c.hold(client.HoldRequest{Call: &call})
	if !d.Allowed {
		c.t.Fatalf("%+v is denied: %s", call, d.Detail)
	}
	s := client.Settlement{
		Usage:    &client.HoldUsage{Model: d.Call.Model, Usage: rating.Usage{InputTokens: 1000}},
		Provider: call.Provider, ProviderUsage: new(json.RawMessage("[" + answer + "]")),
	}
	if call.Route != "" && !strings.Contains(answer, "tokens") {
		s.Estimated = true
		s.Tools.Other = 1
	}
	billed = *must(c.cl.Holds.SettleWith(c.t.Context(), d.ID, s)).Usage.Total
	if again := must(c.cl.Holds.SettleWith(c.t.Context(), d.ID, s)); !again.Repeated || *again.Usage.Total != billed {
		c.t.Errorf("the repetition gives %+v", again)
	}
	return d.Call.Money, billed
}

func unknownRoute(provider, model string) client.ModelCall {
	return client.ModelCall{Provider: provider, Model: model, Route: ratelimit.RouteUnknown, Unmetered: "unknown", ToolFees: true}
}

func TestWhatAProviderStatesIsTheBill(t *testing.T) {
	t.Parallel()
	iterations := func(list string) string { return `{"usage":{"input_tokens":1,"iterations":[` + list + `]}}` }
	const ticks = `{"usage":{"input_tokens":1000,"cost_in_usd_ticks":635000000}}`
	haiku := client.ModelCall{Provider: "anthropic", Model: "claude-haiku-4-5"}
	synctest.Test(t, func(t *testing.T) {
		c := newCapped(t, strictBudget("500", assume))
		long := []rating.ContextPrice{{Above: 200_000, InputPerMillion: 2 * rating.Unit}}
		must(c.cl.Prices.Put(t.Context(), client.Price{Model: "long", Currency: "USD", InputPerMillion: rating.Unit, LongContext: long}))
		for _, test := range []struct {
			call         client.ModelCall
			answer, want string
		}{
			{haiku, iterations(`{"input_tokens":1000},{"model":"m","input_tokens":1000,"output_tokens":100}`), "0.0085"},
			{haiku, iterations(`{"input_tokens":1000},{"model":"nameless","input_tokens":1000}`), "0.002"},
			{client.ModelCall{Model: "long"}, iterations(`{"input_tokens":150000},{"input_tokens":200000},{"input_tokens":250000}`), "0.85"},
			{client.ModelCall{Provider: "api.x.ai", Model: "grok-4.3"}, ticks, "0.0635"},
			{haiku, ticks, "0.001"},
			{client.ModelCall{Provider: "perplexity", Model: "sonar"}, `{"usage":{"prompt_tokens":1,"cost":{"total_cost":0.25}}}`, "0.25"},
			{unknownRoute("mistral", "mistral-ocr-latest"), `{"usage_info":{"pages_processed":1000}}`, "4"},
			{unknownRoute("xai", "grok-imagine-video"), `{}`, "0.71"},
			{unknownRoute("openai", ""), `{}`, "0.01"},
			{unknownRoute("openai", ""), `{"usage":{"input_tokens":2000,"output_tokens":400}}`, "0.03"},
		} {
			if _, got := c.bill(test.call, test.answer); got.String() != test.want {
				t.Errorf("%s with %s costs %v, want %s", test.call.Model, test.answer, got, test.want)
			}
		}
	})
}

func TestLimitsApplyToEveryModelThatACallCanReach(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCapped(t, strictBudget("1", assume))
		call := client.ModelCall{Model: "claude-haiku-4-5", Reaches: "gpt-4o-mini m", InputTokens: 80_000, MaxOutputTokens: 10, Unbounded: "advisor"}
		const answer = `{"usage":{"iterations":[{"input_tokens":80000},{"model":"m","input_tokens":80000,"output_tokens":4000}]}}`
		if held, billed := c.bill(call, answer); held < billed || c.hold(client.HoldRequest{Call: &call}).Allowed {
			t.Errorf("%v were held for %v, or a second call fits", held, billed)
		}
		c.storeBudgetPolicy("default", `{"limits":[`+strictBudget("0.01", assume+`,"models":["m"]`)+`]}`)
		if c.hold(client.HoldRequest{Call: &call}).Allowed {
			t.Error("the limit for the further model does not apply")
		}
		plan := ratelimit.Plan{AllowLists: []ratelimit.AllowList{{Patterns: []string{"!m"}}}}
		if plan.PermitCall("a", &call) == nil {
			t.Error("an allow list does not refuse the further model")
		}
	})
}

func TestOnlyAssumeAdmitsAnUnknownRoute(t *testing.T) {
	t.Parallel()
	storage := client.ModelCall{Route: ratelimit.RouteStorage, NoOutput: true}
	small := unknownRoute("dashscope", "qwen-turbo")
	small.MaxOutputTokens = 100
	for _, test := range []struct {
		budget, mode string
		call         client.ModelCall
		cause        wire.Cause
		remedy       string
	}{
		{"0.01", assume, unknownRoute("openai", ""), "", ""},
		{"0.02", assume, small, "", ""},
		{"0.009", assume, unknownRoute("openai", ""), wire.CauseTooLarge, "raise the limit"},
		{"5", "", unknownRoute("openai", ""), wire.CauseUnpriced, "unknown_cost=assume"},
		{"5", assume, unknownRoute("acme", ""), wire.CauseUnpriced, "unknown_cost=allow"},
		{"5", assume, unknownRoute("openai", "acme-1"), wire.CauseUnpriced, "clawd price set"},
		{"0.01", "", storage, "", ""},
		{"0.009", "", storage, wire.CauseTooLarge, "raise the limit"},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := newCapped(t, strictBudget(test.budget, test.mode)).hold(client.HoldRequest{Call: &test.call})
			if d.Cause != test.cause || !strings.Contains(d.Detail, test.remedy) {
				t.Errorf("%+v: got %q %s", test, d.Cause, d.Detail)
			}
		})
	}
}

func TestARepeatedSettlementSurvivesANewPrice(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCapped(t, strictBudget("500", assume))
		for _, model := range []string{"claude-opus-9-1", "claude-haiku-4-5"} {
			d := c.hold(client.HoldRequest{Call: &client.ModelCall{Model: model, InputTokens: 1000, MaxOutputTokens: 100}})
			settle := func(model string, input, output uint64) (client.Settled, error) {
				usage := rating.Usage{InputTokens: input, OutputTokens: output, Classes: rating.Classes{CacheWriteTokens: 100}}
				return c.cl.Holds.SettleWith(t.Context(), d.ID, client.Settlement{Usage: &client.HoldUsage{Model: model, Usage: usage}})
			}
			first := must(settle(model, 900, 70))
			<-time.After(time.Second)
			must(c.cl.Prices.Put(t.Context(), client.Price{Model: model, Currency: "USD", InputPerMillion: 7 * rating.Unit}))
			<-time.After(time.Second)
			if again := must(settle(model, 900, 70)); !again.Repeated || *again.Usage.Total != *first.Usage.Total {
				t.Errorf("%s: the repetition gives %+v", model, again)
			}
			_, otherTokens := settle(model, 901, 69)
			_, otherModel := settle("gpt-4o", 900, 70)
			if !errors.Is(otherTokens, client.ErrConflict) || !errors.Is(otherModel, client.ErrConflict) {
				t.Errorf("%s: other usage gives %v and %v", model, otherTokens, otherModel)
			}
		}
	})
}

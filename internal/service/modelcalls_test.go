package service

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// The prices of the model "m", in 10⁻⁹ dollars per token, and its largest output.
const (
	inputPrice, cacheWritePrice, outputPrice = 5000, 6250, 25_000
	modelOutput                              = 4000
)

const assume = `,"unknown_cost":"assume"`

// capped is the Go client of a service in virtual time, whose agents have a limit of money.
type capped struct {
	restUser
	cl *client.Client
}

// RoundTrip passes a request of the client to the routes, without a socket.
func (c *capped) RoundTrip(r *http.Request) (*http.Response, error) {
	served := httptest.NewRequestWithContext(r.Context(), r.Method, r.URL.String(), r.Body)
	served.Header = r.Header
	response := httptest.NewRecorder()
	c.routes.ServeHTTP(response, served)
	return response.Result(), nil
}

// newCapped gives every agent the limits, which are JSON.
func newCapped(t *testing.T, limits string) *capped {
	t.Helper()
	ample := ratelimit.Policy{Name: "default", Capacity: 1e9, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(1)}
	c := &capped{restUser: newVirtualUser(t, ample)}
	c.cl = must(client.New("http://localhost", client.Options{HTTPClient: &http.Client{Transport: c}}))
	for _, p := range []client.Price{
		{Model: "m", InputPerMillion: inputPrice * 1e6, OutputPerMillion: outputPrice * 1e6, MaxOutputTokens: modelOutput},
		{Model: "m" + rating.CacheWrite, InputPerMillion: cacheWritePrice * 1e6},
	} {
		p.Currency = "USD"
		must(c.cl.Prices.Put(t.Context(), p))
	}
	c.storeBudgetPolicy("cap", `{"match":"*","limits":[`+limits+`]}`)
	return c
}

// strictBudget returns a monthly limit of money. more has further members.
func strictBudget(amount, more string) string {
	return fmt.Sprintf(`{"name":"spend","unit":"money","capacity":%q,"mode":"strict","window":{"unit":"month"}%s}`, amount, more)
}

func (c *capped) hold(in client.HoldRequest) client.HoldDecision {
	return must(c.cl.Holds.CreateWithin(c.t.Context(), "default", 0, in))
}

// openCall is a granted call, with what its provider is going to report.
type openCall struct {
	client.HoldDecision
	model string
	used  rating.Usage
}

// randomModelCall returns a call of the model "m", to which the provider may add input, or one of a model without a price.
func randomModelCall(random *rand.Rand) client.ModelCall {
	input := 1 + random.Int64N(20_000)
	call := client.ModelCall{Model: "m", InputTokens: input / 4, MaxInputTokens: input, MaxOutputTokens: 1 + random.Int64N(100_000)}
	call.MinOutputTokens = 256 * random.Int64N(2)
	switch random.IntN(6) {
	case 0:
		call.Unbounded = "a tool"
	case 1:
		call.StoredInput = true
	case 2:
		call.Model = "claude-haiku-99"
	}
	return call
}

// Calls with a known price and bound never exceed the budget. An assumed call exceeds it only by what it costs beyond its allowance,
// and no call starts after that.
func TestBothPromisesOfAStrictBudget(t *testing.T) {
	t.Parallel()
	const limit = 5 * rating.Unit
	for seed, mode := range []string{"", "", assume, assume, assume, assume} {
		t.Run(fmt.Sprint("seed ", seed, mode), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := newCapped(t, strictBudget("5", mode))
				random := rand.New(rand.NewPCG(uint64(seed), 2))
				var open []openCall
				var spent, held, beyond rating.Nano
				var assumed int
				settle := func(i int) {
					call := open[i]
					open = slices.Delete(open, i, i+1)
					usage := &client.HoldUsage{Model: call.model, Usage: call.used}
					cost := *must(c.cl.Holds.SettleWith(t.Context(), call.ID, client.Settlement{Usage: usage})).Usage.Total
					if call.model == "m" && cost != rating.Nano(call.used.InputTokens*inputPrice+call.used.OutputTokens*outputPrice) || cost == 0 {
						t.Errorf("%+v of %s costs %v", call.used, call.model, cost)
					}
					if call.Call.Allowance {
						beyond += max(cost-call.Call.Money, 0)
					}
					spent += cost
					held -= call.Call.Money
					if spent > limit+beyond {
						t.Fatalf("the calls cost %v, of which only %v is beyond allowances", spent, beyond)
					}
				}
				for range 120 {
					call := randomModelCall(random)
					if d := c.hold(client.HoldRequest{Call: &call}); d.Allowed {
						held += d.Call.Money
						if spent+held > limit {
							t.Fatalf("a call has started after %v were spent and %v held", spent, held)
						}
						used := rating.Usage{InputTokens: uint64(call.MaxInputTokens), OutputTokens: uint64(call.MaxOutputTokens)}
						if most := d.Call.MaxOutputTokens; most > 0 {
							used.OutputTokens = uint64(most)
						}
						used.OutputTokens /= []uint64{1, 8, 50}[random.IntN(3)]
						if call.Unbounded != "" || call.StoredInput {
							used.InputTokens += random.Uint64N(200_000)
						}
						if d.Call.Assumed != "" {
							assumed++
						}
						open = append(open, openCall{d, call.Model, used})
					}
					if len(open) > 0 && random.IntN(3) > 0 {
						settle(random.IntN(len(open)))
					}
				}
				for len(open) > 0 {
					settle(0)
				}
				if (assumed > 0) != (mode == assume) || spent < limit/10*9 {
					t.Errorf("%d calls were assumed, and %v spent", assumed, spent)
				}
			})
		})
	}
}

func TestTheAPIPricesHolds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCapped(t, strictBudget("1", ""))
		for want, call := range map[client.HeldCall]client.ModelCall{
			{Money: 125_000_000, InputTokens: 4000, OutputTokens: 4000}:                   {InputTokens: 1000, MaxInputTokens: 4000},
			{Money: 75_000_000, OutputTokens: 3000}:                                       {MaxOutputTokens: 1000, Choices: 3},
			{Money: 625_000, InputTokens: 100}:                                            {InputTokens: 100, NoOutput: true},
			{Money: 10_000_000, OutputTokens: 400, MaxOutputTokens: 400}:                  {MinOutputTokens: 1, MaxMoney: 10_000_000},
			{Money: 1e9, InputTokens: 150_000, OutputTokens: 2500, MaxOutputTokens: 2500}: {InputTokens: 150_000, MinOutputTokens: 1},
		} {
			call.Model, want.Model, want.Bounded = "m", "m", true
			d := c.hold(client.HoldRequest{Call: &call})
			if !d.Allowed || *d.Call != want {
				t.Fatalf("%+v: got %+v %s, want %+v", call, d.Call, d.Detail, want)
			}
			must(c.cl.Holds.Cancel(t.Context(), d.ID))
		}
		for call, want := range map[client.ModelCall]wire.Cause{
			{Model: "m", StoredInput: true}:                  wire.CauseUnbounded,
			{Model: "m", Unbounded: "a tool"}:                wire.CauseUnbounded,
			{Model: "m", Unmetered: "a route"}:               wire.CauseUnpriced,
			{Model: "m", Searches: 1}:                        wire.CauseUnpriced,
			{}:                                               wire.CauseUnpriced,
			{Model: "m", InputTokens: 200_000}:               wire.CauseTooLarge,
			{Model: "m", MaxOutputTokens: 9e9, Choices: 1e6}: wire.CauseTooLarge,
			{Model: "m", MaxMoney: 1}:                        wire.CauseBudget,
		} {
			if d := c.hold(client.HoldRequest{Call: &call}); d.Allowed || d.Cause != want {
				t.Errorf("%+v: got %q %s, want %s", call, d.Cause, d.Detail, want)
			}
		}

		estimated := c.hold(client.HoldRequest{Estimate: client.EstimateAuto, Model: "m", InputTokens: 1000, MaxTokens: 38_000})
		next := client.HoldRequest{Call: &client.ModelCall{Model: "m"}}
		if d := c.hold(next); d.Cause != wire.CauseHolds || d.RetryAfter() > time.Second {
			t.Fatalf("got %+v", d)
		}
		waited := make(chan int)
		go func() {
			waited <- c.exchange(http.MethodPost, "/v1/agents/default/reservations?wait_ms=60000", json.RawMessage(`{"call":{"model":"m"}}`)).Code
		}()
		synctest.Wait()
		if s := must(c.cl.Holds.Settle(t.Context(), estimated.ID, 1100)); s.Money.Charged != 1000*inputPrice+100*outputPrice {
			t.Errorf("a settlement of tokens costs %v", s.Money.Charged)
		}
		if status := <-waited; status != http.StatusCreated {
			t.Errorf("the waiting call got %d", status)
		}
	})
}

func TestADenialNamesAssumeOnlyWhereItHelps(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCapped(t, strictBudget("5", ""))
		for call, want := range map[client.ModelCall]string{
			{Model: "claude-opus-99"}:                         "unknown_cost=assume in limit cap/spend",
			{Model: "m", Unbounded: "a tool"}:                 "unknown_cost=assume in limit cap/spend",
			{Model: "m", Unmetered: "a tool", ToolFees: true}: "unknown_cost=assume in limit cap/spend",
			{Model: "m", Unmetered: "a body"}:                 "unknown_cost=allow in limit cap/spend",
			{Model: "prod"}:                                   "--cached-input-per-million AMOUNT --cache-write-per-million AMOUNT",
		} {
			if d := c.hold(client.HoldRequest{Call: &call}); d.Allowed || !strings.Contains(d.Detail, want) {
				t.Errorf("%+v: got %q, want %q", call, d.Detail, want)
			}
		}
	})
}

func TestGenerousMaximumsRunTogether(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCapped(t, strictBudget("5", ""))
		for i := range 6 {
			d := c.hold(client.HoldRequest{Call: &client.ModelCall{Model: "m", InputTokens: 10_000, MaxOutputTokens: 128_000, MinOutputTokens: 256}})
			if !d.Allowed || d.Call.MaxOutputTokens < 16_384 {
				t.Fatalf("call %d: got %+v %s", i, d.Call, d.Detail)
			}
		}
	})
}

func TestAGenerousMaximumDoesNotBlockAnEventualBudget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCapped(t, strings.Replace(strictBudget("0.50", ""), "strict", "eventual", 1))
		d := c.hold(client.HoldRequest{Call: &client.ModelCall{Model: "m", MaxOutputTokens: 32_000, MinOutputTokens: 1}})
		if !d.Allowed || d.Call.Bounded || d.Call.MaxOutputTokens != 0 {
			t.Errorf("got %+v %s", d.Call, d.Detail)
		}
	})
}

func TestABudgetWarnsOfWhatIsSettledAndNotOfWhatIsHeld(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCapped(t, strictBudget("1", `,"warn_at":[0.8]`))
		for _, used := range []int64{100, 33_000} {
			d := c.hold(client.HoldRequest{Call: &client.ModelCall{Model: "m", MaxOutputTokens: 36_000}})
			must(c.cl.Agents.Get(t.Context(), "default"))
			must(c.cl.Holds.Settle(t.Context(), d.ID, used))
			if _, err := c.cl.KV.Get(t.Context(), wire.WarningPrefix+"cap/spend/default"); (err == nil) != (used > 100) {
				t.Errorf("the warning after %d tokens: %v", used, err)
			}
		}
	})
}

// The node knows what a caller without rules of its own cannot.
func TestTheNodeAppliesTheFactsAboutModels(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCapped(t, strictBudget("5", ""))
		used := rating.Usage{InputTokens: 20, OutputTokens: 100}
		fourSearches := used
		fourSearches.Searches = 4
		for _, test := range []struct {
			model      string
			settlement client.Settlement
			used       rating.Usage
			want       string
		}{
			{"gpt-4o-search-preview", client.Settlement{Provider: "openai"}, used, "0.02605"},
			{"gemini-2.5-flash", client.Settlement{Provider: "gemini"}, fourSearches, "0.035256"},
			{"openai/gpt-4o", client.Settlement{Provider: "openrouter", ProviderUsage: new(json.RawMessage(`{"cost":2e-3}`))}, used, "0.002"},
			{"gpt-4o", client.Settlement{Provider: "openai", ProviderUsage: new(json.RawMessage(`{"cost":2e-3}`))}, used, "0.00105"},
			{"gpt-4o", client.Settlement{Provider: "openai", Tools: rating.ToolUse{FileSearches: 2}}, used, "0.00605"},
			{"openai/gpt-oss-120b", client.Settlement{Provider: "openai", Host: "api.groq.com"}, used, "0.0000776"},
			{"claude-sonnet-4-5@20250929", client.Settlement{Provider: "vertex", Host: "us-east5-aiplatform.googleapis.com"}, used, "0.001716"},
			{"claude-sonnet-4-6", client.Settlement{Provider: "aiplatform.us.rep.googleapis.com"}, used, "0.001716"},
			{"claude-sonnet-4-6", client.Settlement{Provider: "vertex", Host: "aiplatform.googleapis.com"}, used, "0.00156"},
			{"claude-3-5-sonnet", client.Settlement{Provider: "us-east5-aiplatform.googleapis.com"}, used, "0.00156"},
			{"us.anthropic.claude-sonnet-4-6", client.Settlement{Provider: "bedrock", AnswerModel: "claude-sonnet-4-6"}, used, "0.001716"},
		} {
			s := test.settlement
			d := c.hold(client.HoldRequest{Call: &client.ModelCall{Model: test.model, Provider: s.Provider, Host: s.Host, MaxOutputTokens: 3000}})
			if !d.Allowed {
				t.Fatalf("%s: %s", test.model, d.Detail)
			}
			s.Usage = &client.HoldUsage{Model: test.model, Usage: test.used}
			if got := must(c.cl.Holds.SettleWith(t.Context(), d.ID, s)).Usage.Total; got.String() != test.want {
				t.Errorf("%s: billed %v, want %s", test.model, got, test.want)
			}
		}
		held := func(host string) rating.Nano {
			return c.hold(client.HoldRequest{Call: &client.ModelCall{Model: "claude-sonnet-4-6", Host: host, MaxOutputTokens: 1000}}).Call.Money
		}
		if regional, global := held("us-east5-aiplatform.googleapis.com"), held("aiplatform.googleapis.com"); regional != global*11/10 {
			t.Errorf("a regional endpoint holds %v, and the global one %v", regional, global)
		}
		deployment := c.hold(client.HoldRequest{Call: &client.ModelCall{Model: "production", Provider: "azure"}})
		if !strings.Contains(deployment.Detail, "--model-map azure/production=MODEL") {
			t.Errorf("a deployment gets %q", deployment.Detail)
		}
		search := c.hold(client.HoldRequest{Call: &client.ModelCall{Model: "gpt-4o-search-preview", MaxOutputTokens: 1}})
		compound := c.hold(client.HoldRequest{Call: &client.ModelCall{Model: "m:online", MaxOutputTokens: 1}})
		if search.Call.Money < rating.Unit/40 || compound.Allowed || compound.Cause == wire.CauseBudget {
			t.Errorf("a search holds %v, and a model with tools gets %q", search.Call.Money, compound.Cause)
		}
	})
}

// A caller passes on what the provider has stated, and needs no reader of its own.
func TestTheNodeReadsTheUsageOfTheProvider(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCapped(t, strictBudget("5", ""))
		const (
			start  = `{"usage":{"input_tokens":100,"cache_read_input_tokens":1000,"output_tokens":1}}`
			search = `{"type":"web_search_call","action":{"type":"search"}}`
			page   = `{"type":"web_search_call","action":{"type":"open_page"}}`
		)
		guess := rating.Usage{InputTokens: 7, OutputTokens: 500}
		threeSearches := guess
		threeSearches.Searches = 3
		settle := func(model, stated string, own rating.Usage, partial bool) (client.Settled, error) {
			d := c.hold(client.HoldRequest{Call: &client.ModelCall{Model: model, MaxOutputTokens: 3000}})
			return c.cl.Holds.SettleWith(t.Context(), d.ID, client.Settlement{
				Usage: &client.HoldUsage{Model: model, Usage: own}, ProviderUsage: new(json.RawMessage(stated)), PartialUsage: partial,
			})
		}
		for _, test := range []struct {
			model, stated string
			own           rating.Usage
			partial       bool
			tokens        int64
			total         string
		}{
			{"gpt-4o", `{"prompt_tokens":1000,"completion_tokens":100,"prompt_tokens_details":{"cached_tokens":800}}`, rating.Usage{}, false, 1100, "0.0025"},
			{"gemini-2.5-flash", `{"promptTokenCount":1000,"candidatesTokenCount":100,"thoughtsTokenCount":300}`, guess, false, 1400, "0.0013"},
			{"claude-sonnet-4-6", `[` + start + `,{"usage":{"output_tokens":20}}]`, guess, false, 1120, "0.0009"},
			{"claude-sonnet-4-6", `[` + start + `]`, guess, true, 1600, "0.0081"},
			{"gpt-5", `[{"usage":{"input_tokens":800},"output":[` + search + `,` + page + `,{"type":"file_search_call"}]}]`, threeSearches, false, 800, "0.0135"},
			{"gpt-4o", `{"units":"unknown"}`, guess, false, 507, "0.0050175"},
		} {
			got := must(settle(test.model, test.stated, test.own, test.partial))
			if got.Charged != test.tokens || got.Usage.Total.String() != test.total || got.Money.Charged != *got.Usage.Total {
				t.Errorf("%s: charged %d tokens and %v, billed %v", test.stated, got.Charged, got.Money.Charged, got.Usage.Total)
			}
		}
		for _, stated := range []string{`{"units":"unknown"}`, `7`, `{"input_tokens":1e12,"output_tokens":1e12}`} {
			_, err := settle("gpt-4o", stated, rating.Usage{}, false)
			if refusal, ok := errors.AsType[*client.Error](err); !ok || refusal.Problem.Field != "provider_usage" {
				t.Errorf("%s: %v", stated, err)
			}
		}
	})
}

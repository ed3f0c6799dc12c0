package service

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/caller/headers"
	"github.com/openclaw/clawd/rating"
)

// The tests in this file check the laws of ordinary budgets at one node. test/agents/laws.py checks them with real processes.

// ordinaryBudgets allow the model "m" about 20,000 tokens of output each. cost returns what a usage takes of them.
var ordinaryBudgets = map[string]struct {
	limit string
	size  int64
	cost  func(input, output int64) int64
}{
	"a day of money":   {`"unit":"money","capacity":"0.50","window":{"unit":"day"}`, 500e6, moneyOf},
	"a run":            {`"unit":"money","capacity":"0.50","per_run":true`, 500e6, moneyOf},
	"credit":           {`"unit":"money","capacity":"0.50","prepaid":true`, 500e6, moneyOf},
	"tokens":           {`"unit":"tokens","capacity":20000,"window":{"unit":"day"}`, 20_000, func(in, out int64) int64 { return in + out }},
	"tokens of output": {`"unit":"output_tokens","capacity":20000,"window":{"unit":"day"}`, 20_000, func(_, out int64) int64 { return out }},
}

func moneyOf(input, output int64) int64 { return input*inputPrice + output*outputPrice }

func (c *capped) askFor(ctx context.Context, agent string, wait time.Duration, call client.ModelCall) client.HoldDecision {
	return must(c.cl.Holds.CreateWithin(ctx, agent, wait, client.HoldRequest{Call: &call, Session: "run"}))
}

func (c *capped) answer(d client.HoldDecision, input, output int64) {
	usage := &client.HoldUsage{Model: "m", Session: "run", Usage: rating.Usage{InputTokens: uint64(input), OutputTokens: uint64(output)}}
	must(c.cl.Holds.SettleWith(c.t.Context(), d.ID, client.Settlement{Usage: usage}))
}

func TestParallelCallsNeitherLockOutNorRunAway(t *testing.T) {
	t.Parallel()
	for name, budget := range ordinaryBudgets {
		synctest.Test(t, func(t *testing.T) {
			c := newCapped(t, `{"name":"l",`+budget.limit+`}`)
			for seed := range uint64(12) { // Later agents meet the forecasts of the earlier ones.
				random := rand.New(rand.NewPCG(seed, 0))
				agent := fmt.Sprint("agent-", seed)
				var mu sync.Mutex
				var spent int64
				var calls sync.WaitGroup
				for range 60 {
					call := client.ModelCall{Model: "m", InputTokens: random.Int64N(300), MaxOutputTokens: modelOutput * random.Int64N(2)}
					output := []int64{12, 3000, modelOutput}[random.IntN(1+int(seed%3))]
					begins, lasts := random.Int64N(1+int64(seed%2)*20_000), 1+random.Int64N(1000)
					calls.Go(func() {
						<-time.After(time.Duration(begins) * time.Millisecond)
						d := c.askFor(t.Context(), agent, time.Minute, call)
						mu.Lock()
						hasRoom := spent+budget.cost(call.InputTokens, 512) <= budget.size
						if d.Allowed {
							spent += budget.cost(call.InputTokens, output)
						} else if hasRoom || d.Cause != wire.CauseBudget {
							t.Errorf("%s, seed %d: after %d of %d: %s", name, seed, spent, budget.size, d.Detail)
						}
						mu.Unlock()
						if d.Allowed {
							<-time.After(time.Duration(lasts) * time.Millisecond)
							c.answer(d, call.InputTokens, output)
						}
					})
				}
				calls.Wait()
				if most := budget.size + 4*budget.cost(300, modelOutput); spent > most {
					t.Errorf("%s, seed %d: the calls have spent %d, want at most %d", name, seed, spent, most)
				}
			}
		})
	}
}

func TestAForecastShrinksToAQuarterOfWhatIsLeft(t *testing.T) {
	t.Parallel()
	for name, limit := range map[string]string{
		"a budget": `"window":{"unit":"day"}`, "a rate": `"refill_rate":1,"interval_seconds":86400`,
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCapped(t, `{"name":"l","unit":"tokens","capacity":8000,`+limit+`}`)
			call := client.ModelCall{Model: "m", InputTokens: 100, MaxOutputTokens: 100_000}
			for _, want := range []int64{2000, 1500, 1125, 843, 633, 612, 612, 612} {
				if d := c.askFor(t.Context(), "a", 0, call); !d.Allowed || d.Tokens != want {
					t.Fatalf("%s: the call reserves %d tokens, want %d: %s", name, d.Tokens, want, d.Detail)
				}
			}
			if d := c.askFor(t.Context(), "a", 0, call); d.Cause != wire.CauseHolds {
				t.Errorf("%s: open calls have reserved the rest, and the cause is %q", name, d.Cause)
			}
		})
	}
}

// A parent's call stays open until its sub-agent has got an answer.
func TestACallDoesNotWaitForTheEstimateOfItsParent(t *testing.T) {
	t.Parallel()
	for name, budget := range ordinaryBudgets {
		synctest.Test(t, func(t *testing.T) {
			c := newCapped(t, `{"name":"l",`+budget.limit+`}`)
			call := client.ModelCall{Model: "m", MaxOutputTokens: modelOutput}
			ask := func() client.HoldDecision { return c.askFor(t.Context(), "a", time.Minute, call) }
			parent := ask()
			whole := budget.size / budget.cost(0, 1)
			c.answer(ask(), 0, whole-600) // leaves room for a short answer
			var children []client.HoldDecision
			d := ask()
			for ; d.Allowed; d = ask() {
				children = append(children, d)
			}
			if !parent.Allowed || len(children) != 3 || d.Cause != wire.CauseHolds {
				t.Fatalf("%s: %d calls pass beside their parent, want 3: %s", name, len(children), d.Detail)
			}
			c.answer(children[0], 0, 100)
			if d := ask(); d.Cause != wire.CauseBudget {
				t.Errorf("%s: the rest is too small for a short answer, and the cause is %q", name, d.Cause)
			}
		})
	}
}

func TestOnlyABatchReservesItsWholeMaximum(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCapped(t, `{"name":"l","unit":"tokens","capacity":20000,"window":{"unit":"day"}}`)
		call := client.ModelCall{Model: "m", InputTokens: 100, MaxOutputTokens: 4000, Choices: 50, Requests: 50, StoredInput: true}
		if d := c.askFor(t.Context(), "searches", 0, call); !d.Allowed {
			t.Errorf("a call in which the provider may run the model 50 times: %s", d.Detail)
		}
		call.ServiceTier = "batch"
		if d := c.askFor(t.Context(), "batch", 0, call); d.Cause != wire.CauseTooLarge {
			t.Errorf("a batch of ten times the budget has the cause %q", d.Cause)
		}
	})
}

func TestWhichCallsWaitForParallelOnes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCapped(t, `{"name":"l",`+ordinaryBudgets["a run"].limit+`}`)
		patient := headers.With(t.Context(), wire.HeaderPatience, "0")
		call := client.ModelCall{Model: "m", MaxOutputTokens: modelOutput} // $0.10
		for range 8 {                                                      // Responses in the background do not count.
			request := client.HoldRequest{Call: &client.ModelCall{Model: "m", MaxOutputTokens: 1}, Session: "run", TTLSeconds: client.HoldTTL(24 * time.Hour)}
			must(c.cl.Holds.CreateWithin(patient, "a", 0, request))
		}
		var open []client.HoldDecision
		d := c.askFor(patient, "a", 0, call)
		for ; d.Allowed; d = c.askFor(patient, "a", 0, call) {
			open = append(open, d)
		}
		if len(open) != 6 || d.Cause != wire.CauseHolds || d.WaitMS != wire.PatienceForCalls.Milliseconds() {
			t.Fatalf("after %d calls: %+v", len(open), d)
		}
		if x := c.explanation("a", ""); x.LastDenial != nil {
			t.Errorf("a call that comes back has counted: %+v", x.LastDenial)
		}
		began := time.Now()
		d = c.askFor(patient, "a", time.Minute, call)
		if d.Cause != wire.CauseHolds || d.WaitMS != 0 || d.RetryAfter() != time.Second || time.Since(began) != wire.PatienceForCalls {
			t.Errorf("after %v: %+v", time.Since(began), d)
		}
		if x := c.explanation("a", ""); x.LastDenial == nil || x.LastDenial.Count != 1 || !strings.Contains(d.Detail, "open calls") {
			t.Errorf("the denial after the wait has counted as %+v", x.LastDenial)
		}
		if d := c.askFor(patient, "a", 0, client.ModelCall{Model: "local", Free: true}); !d.Allowed {
			t.Errorf("a free call: %s", d.Detail)
		}
		hasty := c.askFor(t.Context(), "a", 0, call)
		if !hasty.Allowed {
			t.Fatalf("a call that cannot wait: %s", hasty.Detail)
		}
		c.answer(hasty, 0, 1)
		time.AfterFunc(time.Second, func() { c.answer(open[0], 0, 1) })
		if d := c.askFor(patient, "a", time.Minute, call); !d.Allowed {
			t.Errorf("after a short answer: %s", d.Detail)
		}
	})
}

package service

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/internal/service/admin"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/replicatest"
)

var dryRun = api.ChangeCall{Tenant: api.DefaultTenant, DryRun: true}

// report bills an event at the first node, and returns the total of the tenant.
func (c *company) report(e rating.Event) wire.Money {
	c.spend(c.services[0], e, 1)
	return must(c.services[0].Statements.TenantStatement(c.T.Context(), api.StatementQuery{Tenant: api.DefaultTenant, GroupBy: "model"})).Total
}

func (c *company) expectEffects(in wire.Change, want ...string) []wire.Effect {
	c.T.Helper()
	effects := must(c.services[0].Admin.Change(c.T.Context(), dryRun, in)).Effects
	var got []string
	for _, e := range effects {
		got = append(got, e.Kind+": "+e.Text)
	}
	if !slices.Equal(got, want) {
		c.T.Errorf("the effects are %q, want %q", got, want)
	}
	return effects
}

func wholeDollars(n int64) *rating.Nano { return new(rating.Nano(n) * rating.Unit) }

// The oracle is the bill of the same calls after the price is published.
func TestTheEffectOfAPriceIsWhatTheSameCallsCostAfterwards(t *testing.T) {
	was := rating.Price{
		Model: "m", Currency: "USD", InputPerMillion: 3 * rating.Unit, OutputPerMillion: 15 * rating.Unit, CachedInputPerMillion: wholeDollars(1),
		CacheWritePerMillion: wholeDollars(4), CacheWriteHourPerMillion: wholeDollars(6), PerSearch: wholeDollars(2),
		LongContext: []rating.ContextPrice{{
			Above: 5_000_000, InputPerMillion: 6 * rating.Unit, OutputPerMillion: 20 * rating.Unit, CachedInputPerMillion: wholeDollars(2),
			CacheWritePerMillion: wholeDollars(8), CacheWriteHourPerMillion: wholeDollars(12),
		}},
	}
	calls := []rating.Event{
		{Model: "m", Usage: rating.Usage{InputTokens: 4_000_000, CachedInputTokens: 3_000_000, OutputTokens: 1_000_000}},
		{Model: "m", Usage: rating.Usage{InputTokens: 3_000_000, Classes: rating.Classes{CacheWriteTokens: 2_000_000, CacheWriteHourTokens: 1_000_000}}},
		{Model: "m", Usage: rating.Usage{InputTokens: 9_000_000, Classes: rating.Classes{CacheWriteTokens: 1_000_000}}},
		{Model: "m", Usage: rating.Usage{Classes: rating.Classes{Units: rating.Units{Searches: 3}}}},
	}
	for name, change := range map[string]func(*rating.Price){
		"dearer output":        func(p *rating.Price) { p.OutputPerMillion *= 2 },
		"dearer searches":      func(p *rating.Price) { p.PerSearch = wholeDollars(5) },
		"no cached tokens":     func(p *rating.Price) { p.CachedInputPerMillion = nil },
		"no writes of an hour": func(p *rating.Price) { p.CacheWriteHourPerMillion = nil },
		"no long contexts":     func(p *rating.Price) { p.LongContext = nil },
		"no parts": func(p *rating.Price) {
			*p = rating.Price{Model: "m", Currency: "USD", InputPerMillion: 9 * rating.Unit, PerSearch: p.PerSearch}
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCompany(t, 1)
			s := c.services[0]
			publish := func(p rating.Price) {
				c.Pass(time.Second)
				c.Nodes[0].Price(p)
			}
			reportAll := func() (total wire.Money) {
				for _, e := range calls {
					e.Agent = "ada"
					total = c.report(e)
				}
				return total
			}
			publish(was)
			before := reportAll()
			next := was
			change(&next)
			effects := must(s.Admin.Change(t.Context(), dryRun, wire.Change{Prices: []wire.Price{next}})).Effects
			publish(next)
			after := reportAll() - before
			if len(effects) != 1 || *effects[0].Amount != after || (effects[0].Kind == wire.EffectBillRises) != (after > before) {
				t.Errorf("the calls cost %v instead of %v, and the effects are %+v", after, before, effects)
			}
		})
	}
}

func TestEffectsOfPrices(t *testing.T) {
	c := newCompany(t, 1)
	s := c.services[0]
	c.spend(s, rating.Event{Agent: "ada"}, 5)
	c.spend(s, rating.Event{Agent: "bob", OccurredAt: rating.UnixMS(c.Now.Wall - 33*86_400_000)}, 100)
	c.spend(s, rating.Event{Agent: "bob", Cost: rating.Cost{Amount: 7 * rating.Unit, Currency: "USD"}}, 1)
	perCall := func(model string, n rating.Nano) []wire.Price {
		return []wire.Price{{Model: model, Currency: "USD", PerRequest: n * rating.Unit}}
	}
	const coming = "At the new price, the last 30 days of "
	c.expectEffects(wire.Change{Prices: perCall("claude*", 2)})
	c.expectEffects(wire.Change{Prices: perCall("gpt-5", 1)})
	c.expectEffects(wire.Change{Prices: perCall("openai/*", 2)}, "bill_rises: "+coming+"gpt-5 would cost $10.00 instead of $5.00.")
	free := c.expectEffects(wire.Change{Prices: perCall("gpt*", 0)}, "bill_falls: "+coming+"gpt-5 would cost $0.00 instead of $5.00.")
	if !free[0].Lifts {
		t.Error("a price of zero lifts no limit")
	}
	c.expectEffects(wire.Change{CorrectedPrices: perCall("*", 3)}, "bill_rises: Statements will show the past usage of gpt-5 at $315.00 instead of $105.00.")

	backdated := perCall("gpt-5", 2)
	backdated[0].EffectiveFrom = 5
	if _, err := s.Admin.Change(t.Context(), dryRun, wire.Change{Prices: backdated}); !errors.Is(err, api.ErrConflict) {
		t.Errorf("a price for a time that has one: %v", err)
	}

	for i := range 14 {
		c.spend(s, rating.Event{Agent: "ada", Model: fmt.Sprint("small-", i)}, 1)
	}
	effects := must(s.Admin.Change(t.Context(), dryRun, wire.Change{Prices: perCall("*", 2)})).Effects
	if len(effects) != admin.MaxBillEffects+1 || effects[0].Owner != "gpt-5" || effects[admin.MaxBillEffects].Text != coming+"5 other models would cost $10.00 instead of $5.00." {
		t.Errorf("the effects on 15 models are %+v", effects)
	}
}

// Usage is imported from before and after the dates of included prices. Prices are then published, backdated and corrected at random.
func TestEachPreviewOfAPriceEqualsTheChangeOfTheStatement(t *testing.T) {
	const day = 86_400_000
	var changed, stayed int
	for seed := range uint64(20) {
		random := replicatest.Seeded(seed)
		c := &company{World: replicatest.NewWorld(t, 1, replicatest.PerHour(1_000_000))}
		s := c.serve(c.Nodes[0])
		must(s.replica.Billing.SetClosing(c.Now, api.DefaultTenant, billing.Closing{Days: 35}))
		someTime := func() rating.UnixMS { return rating.UnixMS(c.Now.Wall - random.Int64N(13*day)) }
		somePrice := func() rating.Price {
			return rating.Price{Model: fmt.Sprint("m", random.IntN(3)), Currency: "USD", PerRequest: rating.Nano(1+random.Int64N(99)) * rating.Unit}
		}
		for _, model := range []string{"m0", "m1"} {
			included := rating.Price{Model: model, Currency: "USD", PerRequest: rating.Unit, EffectiveFrom: someTime(), Source: "the list"}
			if err := s.replica.Billing.PublishPrice(c.Now, api.DefaultTenant, included); err != nil {
				t.Fatal(err)
			}
		}
		for range 12 {
			for range 3 {
				c.spend(s, rating.Event{Agent: fmt.Sprint("agent", random.IntN(2)), Model: somePrice().Model, OccurredAt: someTime()}, 1)
			}
			p, corrects := somePrice(), random.IntN(2) == 0
			in := wire.Change{CorrectedPrices: []wire.Price{p}}
			if !corrects {
				p.EffectiveFrom = someTime()
				in = wire.Change{Prices: []wire.Price{p}}
			}
			preview, err := s.Admin.Change(t.Context(), dryRun, in)
			if err != nil {
				continue // there is no such version, or the time has a price
			}
			want := c.amounts(s, api.StatementQuery{GroupBy: "model"})
			for _, e := range preview.Effects {
				if strings.HasPrefix(e.Text, "Statements will show") {
					want[e.Owner] = int64(*e.Amount / rating.Unit)
					changed++
				}
				if e.Kind == wire.EffectBillStays && strings.Contains(e.Text, "clawd price correct") {
					stayed++
				}
			}
			if corrects {
				_, _, err = s.replica.Billing.CorrectPrice(c.Now, api.DefaultTenant, p, rating.PriceCorrection{Reason: "a test"})
			} else {
				_, _, err = s.PutPrice(t.Context(), api.DefaultTenant, p)
			}
			if got := c.amounts(s, api.StatementQuery{GroupBy: "model"}); err != nil || !maps.Equal(got, want) {
				t.Fatalf("seed %d: after %+v, the statement is %v and the preview was %v: %v", seed, in, got, want, err)
			}
		}
	}
	if changed == 0 || stayed == 0 {
		t.Errorf("%d previews changed a statement, and %d said that it stays", changed, stayed)
	}
}

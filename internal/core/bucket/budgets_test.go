package bucket_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/control"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	. "github.com/openclaw/clawd/test/replicatest"
)

// The world begins on 14 November at 22:13:20 UTC.

func budgetOf(name string, tokens int64, w *ratelimit.Window) ratelimit.LimitSpec {
	return ratelimit.LimitSpec{Name: name, Capacity: ratelimit.WholeQuantity(tokens), Prepaid: w == nil, Terms: ratelimit.Terms{Window: w}}
}

func policyOf(mode string, limits ...ratelimit.LimitSpec) ratelimit.Policy {
	return ratelimit.Policy{Name: "p", Match: "*", Terms: ratelimit.Terms{Mode: mode}, Limits: limits}
}

var (
	month = &ratelimit.Window{Unit: ratelimit.Monthly}
	day   = &ratelimit.Window{Unit: ratelimit.Daily}
	modes = []string{ratelimit.ModeEventual, ratelimit.ModeStrict}
	agent = &ratelimit.Request{Tenant: "default", Agent: "a"}
)

func firstRule(h *Host) *ratelimit.Rule {
	c, _ := h.Buckets.Policies().Table("default").Lookup("a")
	return c.Plan.Rules[0]
}

func topUp(h *Host, id string, tokens int64) (added bool, err error) {
	_, added, _, err = h.Buckets.TopUp(h.World.Now, agent, firstRule(h), control.TopUpID{Name: id}, tokens*Token)
	h.Flush()
	return added, err
}

func (w *strictWorld) mustTopUp(h *Host, id string, tokens int64) {
	w.T.Helper()
	if _, err := topUp(h, id, tokens); err != nil {
		w.T.Fatal(err)
	}
}

// drain checks how much the nodes admit together, each knowing what the others did.
func (w *strictWorld) drain(when string, want int) {
	w.T.Helper()
	got := 0
	for _, h := range w.Nodes {
		w.Settle()
		got += w.admitAll(h, "a")
	}
	w.Settle()
	if got != want {
		w.T.Errorf("%s: the nodes admit %d tokens, want %d", when, got, want)
	}
}

func (w *strictWorld) passAndTick(d time.Duration) {
	w.Pass(d)
	w.tickRights()
}

func TestAnEditGrantsNoSecondBudget(t *testing.T) {
	const hours = time.Hour
	for name, c := range map[string]struct {
		before, after ratelimit.LimitSpec
		spent, renews time.Duration // the budget is still spent after the first, and is full after the second
	}{
		"name":         {budgetOf("a", 10, day), budgetOf("b", 10, day), hours, 2 * hours},
		"zone":         {budgetOf("a", 10, month), budgetOf("a", 10, &ratelimit.Window{Unit: ratelimit.Monthly, Zone: "Europe/Berlin"}), 385 * hours, 386 * hours},
		"near anchor":  {budgetOf("a", 10, day), budgetOf("a", 10, &ratelimit.Window{Unit: ratelimit.Daily, Anchor: ratelimit.WindowAnchor{Hour: 22, Minute: 15}}), hours, 2 * hours},
		"longer unit":  {budgetOf("a", 10, day), budgetOf("a", 10, month), 385 * hours, 386 * hours},
		"shorter unit": {budgetOf("a", 10, month), budgetOf("a", 10, day), hours, 2 * hours},
		"both":         {budgetOf("daily", 10, day), budgetOf("monthly", 10, month), 385 * hours, 386 * hours},
	} {
		for _, mode := range modes {
			t.Run(name+"/"+mode, func(t *testing.T) {
				w := newStrictWorld(t, 3, policyOf(mode, c.before))
				w.tokens(w.Nodes[0], "a", 6)
				w.Settle()
				for range 2 { // storing the same policy again changes nothing
					w.Nodes[1].Limit(policyOf(mode, c.after))
				}
				w.drain("after the edit", 4)
				w.Nodes[2].Crash()
				w.Nodes[2].Buckets.Requests.Enable()
				w.passAndTick(c.spent)
				w.drain("before the period ends", 0)
				w.passAndTick(c.renews - c.spent)
				w.drain("in the next period", 10)
			})
		}
	}
}

func TestAnUndoneEditRestoresThePeriod(t *testing.T) {
	w := newStrictWorld(t, 1, policyOf("", budgetOf("a", 10, day)))
	w.drain("at first", 10)
	w.Nodes[0].Limit(policyOf("", budgetOf("b", 10, month)))
	w.Nodes[0].Limit(policyOf("", budgetOf("a", 10, day)))
	w.drain("after both edits", 0)
	w.Pass(2 * time.Hour)
	w.drain("on the next day", 10)
	if p, _, _ := w.Nodes[0].Config.Policy("default", "p"); p.Limits[0].Continued != (ratelimit.Continued{}) {
		t.Errorf("the limit still continues %+v", p.Limits[0].Continued)
	}
}

func TestANewLimitWithTheFormerNameOfAnotherHasItsOwnSum(t *testing.T) {
	w := newStrictWorld(t, 1, policyOf("", budgetOf("a", 10, day)))
	h := w.Nodes[0]
	w.tokens(h, "a", 4)
	h.Limit(policyOf("", budgetOf("b", 10, day)))
	h.Limit(ratelimit.Policy{Name: "parent", Limits: []ratelimit.LimitSpec{{Name: "a", Scope: ratelimit.ScopeAgent, Capacity: ratelimit.WholeQuantity(50), Terms: ratelimit.Terms{Window: day}}}})
	below := policyOf("", budgetOf("b", 10, day))
	below.Parent = "parent"
	for i, p := range []ratelimit.Policy{below, policyOf("", budgetOf("b", 10, day), budgetOf("a", 50, day))} {
		h.Limit(p)
		d := ask(h, "a", 1, 0)
		if d.Limits[0].Left != int64(5-i)*Token || d.Limits[1].Left != int64(49-i)*Token {
			t.Errorf("policy %d: %d and %d are left", i, d.Limits[0].Left, d.Limits[1].Left)
		}
	}
}

func TestAChangedWindowCarriesNothingFromPeriodsThatItNeverHad(t *testing.T) {
	l := budgetOf("a", 10, day)
	l.Rollover, l.Since = ratelimit.WholeQuantity(30), time.UnixMilli(1_700_000_000_000)
	w := newStrictWorld(t, 1, policyOf("", l))
	for range 3 {
		w.drain("on each day", 10)
		w.Pass(24 * time.Hour)
	}
	l.Window = &ratelimit.Window{Unit: ratelimit.Daily, Zone: "Asia/Tokyo"}
	w.Nodes[0].Limit(policyOf("", l))
	w.drain("after the edit", 10)
}

func TestAMergeUnderAWrongClockDoesNotBeginTheNextPeriod(t *testing.T) {
	w := newStrictWorld(t, 2, policyOf("", budgetOf("a", 10, day)))
	a, b := w.Nodes[0], w.Nodes[1]
	w.tokens(a, "a", 10)
	const ahead = 24 * 3600 * 1000
	pages := a.Flush().Pages
	w.Now.Wall += ahead
	for _, page := range pages {
		a.Push(b, page)
	}
	w.Now.Wall -= ahead
	if w.tokens(b, "a", 1) {
		t.Error("the node has granted the budget of tomorrow")
	}
}

func TestATopUpCountsOnceAndForOnePeriod(t *testing.T) {
	for _, mode := range modes {
		t.Run(mode, func(t *testing.T) {
			w := newStrictWorld(t, 3, policyOf(mode, budgetOf("a", 10, day)))
			w.drain("at first", 10)
			for _, h := range w.Nodes { // none has heard of the others
				w.mustTopUp(h, "same", 25)
			}
			w.mustTopUp(w.Nodes[1], "other", 7)
			w.Settle()
			w.Nodes[2].Crash() // it has admitted nothing, so it loses no reserve mark
			w.Nodes[2].Buckets.Requests.Enable()
			w.Pass(time.Second)
			if !w.tokens(w.Nodes[2], "a", 30) {
				t.Error("a call above the capacity is denied although top-ups cover it")
			}
			w.drain("after the top-ups", 2)
			if _, err := topUp(w.Nodes[0], "same", 26); !errors.Is(err, control.ErrTopUpReused) {
				t.Errorf("the same ID with another amount: %v", err)
			}
			w.mustTopUp(w.Nodes[0], "unused", 5)
			w.passAndTick(2 * time.Hour)
			if added, err := topUp(w.Nodes[0], "same", 25); added || err != nil {
				t.Errorf("a repetition in the next period: added %v, %v", added, err)
			}
			w.drain("in the next period", 10)
		})
	}
}

func TestAPrepaidBalanceOnlyGrowsByTopUps(t *testing.T) {
	for _, mode := range modes {
		t.Run(mode, func(t *testing.T) {
			w := newStrictWorld(t, 3, policyOf(mode, budgetOf("a", 0, nil)))
			h := w.Nodes[0]
			if d := w.consume(h, ratelimit.Request{Agent: "a", Tokens: 500 * Token}); d.Allowed || d.RetryAfter != 30*time.Second {
				t.Errorf("an empty balance decides %+v", d)
			}
			w.mustTopUp(h, "first", 20)
			w.Settle()
			w.tokens(h, "a", 15)
			if _, err := h.Buckets.ResetLimits(w.Now, "default", "a"); err != nil {
				t.Fatal(err)
			}
			for range 4 {
				w.passAndTick(100 * 24 * time.Hour)
				for _, h := range w.Nodes {
					if _, err := h.Collect(w.Now, 1000); err != nil {
						t.Fatal(err)
					}
				}
			}
			w.mustTopUp(h, "typo", 100)
			w.mustTopUp(h, "correction", -90)
			if s, _ := h.Buckets.Budget(w.Now, agent, firstRule(h)); s.Capacity != 15*Token || s.Left != 15*Token {
				t.Errorf("after a top-up, %d of %d are left", s.Left, s.Capacity)
			}
			if _, err := topUp(h, "too much", -31); err == nil {
				t.Error("more was taken back than was ever added")
			}
			w.drain("after a year", 15)
		})
	}
}

// Top-ups arrive at random nodes, also repeatedly, while nodes are cut off, crash and stop. The nodes never admit more than was granted.
func TestTopUpsNeverLetAStrictBudgetBeExceeded(t *testing.T) {
	for seed := range uint64(16) {
		window, crashes := []*ratelimit.Window{month, nil}[seed%2], seed%4 < 2
		w, r := newStrictWorld(t, 3, policyOf(ratelimit.ModeStrict, budgetOf("a", 7, window))), Seeded(seed)
		w.tickRights()
		granted, admitted, known := int64(7), int64(0), map[int64]bool{}
		for range 120 {
			w.Pass(time.Second)
			switch h, n := w.Nodes[r.IntN(3)], 1+r.Int64N(12); r.IntN(10) {
			case 0, 1:
				w.mustTopUp(h, fmt.Sprint(n), n)
				if !known[n] {
					granted, known[n] = granted+n, true
				}
			case 2:
				w.cut[h.ID] = !w.cut[h.ID]
			case 3:
				if from := w.Nodes[r.IntN(3)]; from != h {
					from.Flush()
					h.Pull(from)
				}
			case 4:
				if crashes {
					h.Crash()
					h.Buckets.Requests.Enable()
				}
			default:
				if n = n/4 + 1; w.tokens(h, "a", n) {
					admitted += n
				}
			}
			if admitted > granted {
				t.Fatalf("seed %d: %d tokens are admitted of %d", seed, admitted, granted)
			}
		}
		clear(w.cut)
		w.tickRights()
		w.stopInOrder(w.Nodes[0])
		w.mustTopUp(w.Nodes[1], "after the stop", 30)
		w.tickRights()
		w.Pass(time.Minute)
		admitted += int64(w.admitAll(w.Nodes[2], "a"))
		granted += 30
		chargesMarks := crashes && window != nil // Credit has the durability sync instead.
		if admitted > granted || !chargesMarks && admitted < granted {
			t.Errorf("seed %d: %d tokens are admitted of %d", seed, admitted, granted)
		}
	}
}

func openHold(h *Host, q ratelimit.Request) hold.ID {
	h.World.T.Helper()
	q.Tenant, q.Agent = "default", "a"
	out, err := h.Holds.Open(h.World.Now, &hold.Request{Request: q, TTL: time.Minute})
	if err != nil || !out.Decision.Allowed {
		h.World.T.Fatal(err, out.Decision)
	}
	return out.Hold.ID
}

func TestALimitForCertainModels(t *testing.T) {
	large, banned := budgetOf("large", 100, day), budgetOf("banned", 0, day)
	large.Models, banned.Models = []string{"gpt-5*"}, []string{"o1"}
	w := newStrictWorld(t, 1, policyOf("", large, banned, budgetOf("all", 10_000, day)))
	h, want := w.Nodes[0], int64(100)
	expect := func(what string, less int64) {
		t.Helper()
		want -= less
		if s, _ := h.Buckets.Budget(w.Now, agent, firstRule(h)); s.Left != want*Token {
			t.Fatalf("%s: %d are left, want %d", what, s.Left/Token, want)
		}
	}
	for model, counts := range map[string]int64{"": 0, "small": 0, "my-gpt-5": 0, "gpt-5": 1, "OpenAI/GPT-5-pro": 1, "gpt-5#batch": 1} {
		if !w.consume(h, ratelimit.Request{Agent: "a", Tokens: Token, ModelName: model}).Allowed {
			t.Errorf("%q is denied", model)
		}
		expect("consume "+model, counts)
		h.Bill(rating.Event{EventID: "e" + model, Agent: "a", Model: "other", Consume: true, Usage: rating.Usage{InputTokens: 2}})
		expect("an event of another model", 0)
	}
	if w.consume(h, ratelimit.Request{Agent: "a", ModelName: "o1"}).Allowed {
		t.Error("a model with a limit of 0 is allowed")
	}
	if d, _ := h.Buckets.Standing(w.Now, agent); !d.Allowed || len(d.Limits) != 3 || d.Policy != "p/all" {
		t.Errorf("the standing without a model is %+v", d)
	}
	h.Bill(rating.Event{EventID: "last", Agent: "a", Model: "gpt-5", Consume: true, Usage: rating.Usage{InputTokens: 2}})
	expect("an event", 2)
	for _, named := range []string{"gpt-5", "", "alias"} {
		id := openHold(h, ratelimit.Request{Tokens: 20 * Token, ModelName: named})
		for range 2 {
			s := hold.Settlement{Tenant: "default", ID: id, Used: 5 * Token, Final: true, Usage: &rating.Event{Model: "gpt-5", Usage: rating.Usage{InputTokens: 5}}}
			if _, _, err := h.Holds.Settle(w.Now, &s); err != nil {
				t.Fatal(err)
			}
		}
		expect("a settlement of a hold for "+named, 5)
		if _, _, _, err := h.Billing.CorrectUsage(w.Now, "default", &billing.UsageChange{EventID: id.String(), Reason: "test"}); err != nil {
			t.Fatal(err)
		}
		expect("its void", -5)
	}
}

func warningWorld(t *testing.T, nodes int) *strictWorld {
	l := budgetOf("a", 100, month)
	l.WarnAt = []ratelimit.Decimal{800_000}
	return newStrictWorld(t, nodes, policyOf("", l))
}

// due counts the warnings that a node finds without a call.
func (w *strictWorld) due(h *Host) (n int) {
	for range 3 {
		list, err := h.Buckets.DueWarnings(w.Now)
		if err != nil {
			w.T.Fatal(err)
		}
		n += len(list)
	}
	return n
}

func TestWarningsFollowSettledConsumption(t *testing.T) {
	w := warningWorld(t, 1)
	h := w.Nodes[0]
	openHold(h, ratelimit.Request{Tokens: 90 * Token})
	w.tokens(h, "a", 1)
	if d, _ := h.Buckets.TakeWarnings(w.Now, agent); d.Limits[0].Crossed || w.due(h) != 0 {
		t.Error("an open hold causes a warning")
	}
	w.Pass(2 * time.Minute)
	h.View("a") // a look does not use the warning up
	if n := w.due(h); n != 1 {
		t.Errorf("%d warnings after the hold has expired and counts as used", n)
	}
	w.mustTopUp(h, "more", 100)
	w.tokens(h, "a", 60)
	if w.due(h) != 0 {
		t.Error("a warning at 151 of 200")
	}
	w.tokens(h, "a", 10)
	if w.due(h) != 1 {
		t.Error("no warning at 161 of 200")
	}
}

func TestNodesWarnOfWhatTheyConsumedTogether(t *testing.T) {
	w := warningWorld(t, 2)
	for _, h := range w.Nodes {
		w.tokens(h, "a", 45)
		if w.due(h) != 0 {
			t.Error("a warning at 45 of 100")
		}
	}
	w.Settle()
	if w.due(w.Nodes[0]) != 1 {
		t.Error("no warning when the rows of the other node arrive")
	}
}

func TestOnlyADenialBySettledConsumptionIsTheFirst(t *testing.T) {
	l := budgetOf("a", 100, month)
	l.WarnAt = []ratelimit.Decimal{1_000_000}
	w := newStrictWorld(t, 1, policyOf("", l))
	h, call := w.Nodes[0], &ratelimit.Request{Tenant: "default", Agent: "a", Tokens: 20 * Token}
	first := func() bool {
		d, _ := h.Buckets.TakeWarnings(w.Now, call)
		return d.Limits[0].FirstDenial
	}
	openHold(h, ratelimit.Request{Tokens: 90 * Token})
	if first() {
		t.Error("a call that waits for an open hold is reported")
	}
	w.Pass(2 * time.Minute)
	if !first() || first() {
		t.Error("the first denial is not reported exactly once")
	}
}

func TestPastUsageLeavesLimitsThatRefillAlone(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	tx := h.Node.Begin(w.Now)
	_, err := h.Buckets.Charge(tx, &ratelimit.Request{Tenant: "default", Agent: "a", Tokens: 5000 * Token, Occurred: w.Now.Wall - 864_000_000})
	tx.End()
	if err != nil || h.Level("a") != 1000*Token {
		t.Errorf("the level is %d, %v", h.Level("a"), err)
	}
}

func TestLateConsumptionOfYesterdayReducesTheRollover(t *testing.T) {
	l := budgetOf("a", 10, day)
	l.Rollover = ratelimit.WholeQuantity(30)
	l.Since = time.UnixMilli(1_700_000_000_000)
	w := newStrictWorld(t, 2, policyOf("", l))
	a, b := w.Nodes[0], w.Nodes[1]
	if !w.tokens(b, "a", 4) {
		t.Fatal("the call of the first day was denied")
	}
	w.Pass(24 * time.Hour)
	if !w.tokens(a, "a", 1) {
		t.Fatal("the call of the second day was denied")
	}
	w.Settle()
	w.drain("after the nodes have met", 2*10-4-1)
}

func TestACrashTakesNoStrictCredit(t *testing.T) {
	credit := ratelimit.LimitSpec{Name: "credit", Capacity: ratelimit.WholeQuantity(300), Prepaid: true}
	credit.Mode = ratelimit.ModeStrict
	p := ratelimit.Policy{Name: "p", Match: "*", Limits: []ratelimit.LimitSpec{credit}}
	w := newStrictWorld(t, 1, p)
	h := w.Nodes[0]
	settled, cancelled := w.hold(h, 20), w.hold(h, 10)
	_, afterSettlement, err := h.Holds.Settle(w.Now, &hold.Settlement{Tenant: "default", ID: settled, Used: 5 * Token, Final: true})
	if err != nil || afterSettlement.None() {
		t.Errorf("the settlement does not wait for the disk (%v)", err)
	}
	if _, wait, err := h.Holds.Cancel(w.Now, "default", cancelled); err != nil || wait.None() {
		t.Errorf("the cancellation does not wait for the disk (%v)", err)
	}
	h.Flush()
	h.Crash()
	w.tickRights()
	if rights := w.usableRights(); rights != 295 {
		t.Errorf("a crash leaves %d of 295 tokens", rights)
	}

	p.Durability = ratelimit.Reserve
	c, _ := ratelimit.NewTable([]ratelimit.Policy{p}, ratelimit.DefaultPolicy()).Lookup("a")
	if got := c.Plan.Rules[0].Compiled.Limit.Durability; got != ratelimit.Reserve {
		t.Errorf("a policy that states reserve has %s", got)
	}
}

// What a month inherits of shortened ones is computed from their top-ups, long after their end.
func TestTheAmountOfATopUpOutlastsItsID(t *testing.T) {
	w := newStrictWorld(t, 1, policyOf(ratelimit.ModeEventual, budgetOf("monthly", 100, month)))
	h := w.Nodes[0]
	w.mustTopUp(h, "pack", 50)
	first := h.Buckets.TopUps.Buckets("default")[0]
	amountAfter := func(days time.Duration) int64 {
		w.Pass(days * 24 * time.Hour)
		for range 2 { // The first round may list the register under the present run.
			if _, err := h.Collect(w.Now, 1000); err != nil {
				t.Fatal(err)
			}
			h.Flush()
		}
		h.Start()
		return h.Buckets.TopUps.Of(first).Amount() / Token
	}
	if kept, collected := amountAfter(100), amountAfter(100); kept != 50 || collected != 0 {
		t.Errorf("the top-up has %d tokens after 100 days and %d after 200, expected 50 and 0", kept, collected)
	}
}

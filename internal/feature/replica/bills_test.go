package replica_test

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/replicatest"
)

var billSeeds = flag.Int("bill-seeds", 25, "generated histories whose bills are checked")

// A cluster gets generated calls, repetitions, corrections, losses of messages and crashes. Some of
// its records have the forms of schema 5. The reference is a sum that the test keeps itself, of the
// events that have reached a disk.
func TestBillsAndBudgetsEqualTheSumOfTheEvents(t *testing.T) {
	seen := make(map[string]int)
	for seed := range uint64(*billSeeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { billHistory(t, seed, seen) })
	}
	for _, what := range []string{
		"a settlement lacks its hold", "a settlement is repeated", "a reservation is repeated", "a key has two holds",
		"an event is corrected", "a lost hold is reported", "a crash loses an event",
		"a hold without the mark is settled", "a charge is stored apart",
	} {
		if seen[what] < 5 {
			t.Errorf("only %d times: %s", seen[what], what)
		}
	}
}

// billedCall is a call as its client sees it.
type billedCall struct {
	agent     string
	holds     []hold.ID // that the client's attempts have got
	hold      hold.ID   // that the client uses
	usage     rating.Event
	amendment rating.Usage // that each correction of the call states; none voids the call
	isSent    bool         // the client has tried to bill the call
}

// fact is something that a node has accepted for a call. A repetition adds no second one.
type fact struct {
	call *billedCall
	kind factKind
}

type factKind int

const (
	settled      factKind = iota
	reportedLost          // as an event with the ID of the hold
	reportedOwn           // as a further event with an ID of its own
	corrected
)

type billingWorld struct {
	*replicatest.World
	chance *rand.Rand
	calls  []*billedCall
	seen   map[string]int

	dollars   map[string]rating.Nano // the input price of each model, for a million tokens
	durable   map[fact]bool
	unflushed map[*replicatest.Host][]fact
}

const (
	billingSteps = 120
	holdLife     = 5 * time.Minute
	dailyDollars = 8_000_000
)

// The bills of both agents are checked, but only the budget of purseAgent. That agent leaves out
// two things after which a bill is exact, but a budget need not be: a settlement at a node that lags
// behind its peers, and the amendment of an event whose price arrives late.
const purseAgent = "bot-1"

var billedAgents = []string{purseAgent, "bot-2"}

func billHistory(t *testing.T, seed uint64, seen map[string]int) {
	w := billingWorld{
		World: replicatest.NewWorld(t, 3, replicatest.PerHour(1000)), chance: replicatest.Seeded(seed), seen: seen,
		dollars: map[string]rating.Nano{"early": 3, "late": 5},
		durable: make(map[fact]bool), unflushed: make(map[*replicatest.Host][]fact),
	}
	first := w.Nodes[0]
	spend := []ratelimit.LimitSpec{replicatest.PerDay("spend", ratelimit.Money, dailyDollars)}
	first.Limit(ratelimit.Policy{Name: "red", Limits: spend})
	first.Limit(ratelimit.Policy{Name: "blue", Limits: spend})
	first.Limit(ratelimit.Policy{Name: "one", Match: purseAgent, Limits: spend})
	first.Limit(ratelimit.Policy{Name: "two", Match: "bot-2", Parent: "red", Limits: spend})
	first.Price(priceOfModel("early", w.dollars["early"]))
	w.Agree()

	priceAt, moveAt := w.chance.IntN(billingSteps), w.chance.IntN(billingSteps)
	for step := range billingSteps {
		w.Pass(time.Duration(1+w.chance.IntN(1500)) * time.Millisecond)
		if step == priceAt {
			first.Price(priceOfModel("late", w.dollars["late"]))
			w.flush(first)
		}
		if step == moveAt {
			first.Limit(ratelimit.Policy{Name: "two", Match: "bot-2", Parent: "blue", Limits: spend})
			w.flush(first)
		}
		w.act(w.Nodes[w.chance.IntN(len(w.Nodes))])
		if step%20 == 19 {
			for _, h := range w.Nodes {
				w.billsAt(h)
			}
		}
	}
	for _, h := range w.Nodes {
		w.flush(h)
	}
	w.Agree()
	w.checkOneHoldForEachKey()
	w.Pass(holdLife + time.Minute) // the abandoned holds return their money
	w.Agree()
	w.Agree()

	want, spent := w.sumOfEvents()
	for _, h := range w.Nodes {
		if got := w.billsAt(h); !maps.Equal(got, want) {
			t.Errorf("node %d bills\n%+v\nwant\n%+v", h.ID, got, want)
		}
		if got := dailyDollars*replicatest.Dollar - h.Purse(); got != int64(spent) {
			t.Errorf("node %d has taken %d from the budget, want %d", h.ID, got, spent)
		}
	}
}

// A node that has just started postpones its contested claims, and then crashes.
func TestAPostponedDuplicateIsReversedAfterACrash(t *testing.T) {
	for _, isChargeApart := range []bool{false, true} {
		w := billingWorld{World: replicatest.NewWorld(t, 2, replicatest.PerHour(1000)), seen: make(map[string]int)}
		first, second := w.Nodes[0], w.Nodes[1]
		first.Limit(ratelimit.Policy{Name: "bot", Limits: []ratelimit.LimitSpec{replicatest.PerDay("spend", ratelimit.Money, dailyDollars)}})
		id, _, _ := reserveOnce(first, "bot", retryKey)
		w.Agree()
		second.Configure(func(o *replica.Options) { o.Unconfirmed = true })
		for _, h := range w.Nodes {
			w.must(settleAs(h, "bot", id, true))
			if isChargeApart {
				w.storeChargeApart(h, claim.ForEvent("default", id.String()))
			}
			h.Flush()
			w.Pass(time.Millisecond)
		}
		second.Pull(first)
		second.Flush()
		second.Crash()
		w.Agree()
		_, err := second.Collect(w.Now, 1000)
		w.must(err)
		w.Agree()
		if got := first.Used().Requests; got != 1 {
			t.Errorf("with the charge apart %v, the call is billed %d times", isChargeApart, got)
		}
	}
}

func (w *billingWorld) accept(h *replicatest.Host, call *billedCall, kind factKind) {
	w.unflushed[h] = append(w.unflushed[h], fact{call, kind})
}

func (w *billingWorld) flush(h *replicatest.Host) {
	h.Flush()
	for _, f := range w.unflushed[h] {
		w.durable[f] = true
	}
	delete(w.unflushed, h)
}

func (w *billingWorld) crash(h *replicatest.Host) {
	h.Crash()
	w.seen["a crash loses an event"] += len(w.unflushed[h])
	delete(w.unflushed, h)
}

// billItem identifies a part of a bill, and billSum is its content.
type (
	billItem struct{ agent, session, tag string }
	billSum  struct {
		input, cached, output, reasoning, requests uint64
		money                                      rating.Nano
	}
)

func (s billSum) plus(u rating.Usage, money rating.Nano) billSum {
	return billSum{
		s.input + u.InputTokens, s.cached + u.CachedInputTokens, s.output + u.OutputTokens,
		s.reasoning + u.ReasoningTokens, s.requests + u.Requests, s.money + money,
	}
}

// sumOfEvents returns the bills, and what the budget of purseAgent has paid. It computes the
// amounts of priceOfModel without package rating.
func (w *billingWorld) sumOfEvents() (bills map[billItem]billSum, spent rating.Nano) {
	bills = make(map[billItem]billSum)
	for _, call := range w.calls {
		add := func(u rating.Usage) {
			perToken := w.dollars[call.usage.Model] * rating.Unit / 1_000_000
			money := perToken*rating.Nano(u.InputTokens+u.CacheWriteTokens+4*u.OutputTokens) + 1000*rating.Nano(u.Requests)
			item := billItem{call.agent, call.usage.Session, call.usage.Tag}
			bills[item] = bills[item].plus(u, money)
			if call.agent == purseAgent {
				spent += money
			}
		}
		switch {
		case w.durable[fact{call, corrected}]:
			add(call.amendment)
		case w.durable[fact{call, settled}] || w.durable[fact{call, reportedLost}]:
			add(call.usage.Usage)
		}
		if w.durable[fact{call, reportedOwn}] {
			add(call.usage.Usage)
		}
	}
	maps.DeleteFunc(bills, func(_ billItem, s billSum) bool { return s == billSum{} })
	return bills, spent
}

func priceOfModel(model string, dollars rating.Nano) rating.Price {
	return rating.Price{
		Model: model, Currency: "USD", EffectiveFrom: 1, InputPerMillion: dollars * rating.Unit, OutputPerMillion: 4 * dollars * rating.Unit,
		CacheWritePerMillion: new(2 * dollars * rating.Unit), PerRequest: 1000,
	}
}

func (w *billingWorld) act(h *replicatest.Host) {
	kind := w.chance.IntN(100)
	if kind < 20 || len(w.calls) == 0 {
		w.calls = append(w.calls, w.drawCall())
		kind = 20
	}
	number := len(w.calls) - 1
	if kind > 20 {
		number -= w.chance.IntN(min(len(w.calls), 4))
	}
	switch call := w.calls[number]; {
	case kind < 32:
		w.reserve(h, number)
	case kind < 57:
		w.settle(h, call)
	case kind < 61:
		w.reportLost(h, call)
	case kind < 66:
		e := call.usage
		e.EventID, e.Agent, e.Consume = fmt.Sprint("own-", number), call.agent, true
		w.report(h, &e)
		w.accept(h, call, reportedOwn)
	case kind < 74:
		w.correct(h, call)
	case kind < 76:
		w.correctPrice(h)
	case kind < 82:
		w.crash(h)
	default:
		from := w.Others(h)[w.chance.IntN(2)]
		w.flush(from)
		h.Pull(from)
		h.Tick(w.Now)
	}
	if w.chance.IntN(4) > 0 {
		w.flush(h)
	}
}

// drawCall also draws amounts that fill the fields of a line row, or that exceed them.
func (w *billingWorld) drawCall() *billedCall {
	scale := []uint64{1, 1, 1, 1000, 1_000_000}[w.chance.IntN(5)]
	input, output := (1+w.chance.Uint64N(2500))*scale, w.chance.Uint64N(20)*scale
	call := &billedCall{agent: billedAgents[w.chance.IntN(2)], usage: rating.Event{
		Model: []string{"early", "early", "late"}[w.chance.IntN(3)], Session: []string{"", "chat"}[w.chance.IntN(2)], Tag: []string{"", "web"}[w.chance.IntN(2)],
		Usage: rating.Usage{
			InputTokens: input, CachedInputTokens: input / 3 * w.chance.Uint64N(2), OutputTokens: output, ReasoningTokens: output / 2 * w.chance.Uint64N(2),
			Requests: []uint64{1, 1, 1, 40_000}[w.chance.IntN(4)],
		},
	}}
	// A late price bills cache writes as input or at their own price, depending on its arrival.
	if call.usage.Model == "early" {
		call.usage.CacheWriteTokens = input / 4 * w.chance.Uint64N(2)
	}
	mayAmend := call.agent != purseAgent || call.usage.Model == "early"
	if w.chance.IntN(2) == 0 && mayAmend {
		call.amendment = rating.Usage{InputTokens: 2 * input, OutputTokens: 1, Requests: 1, Classes: call.usage.Classes}
	}
	return call
}

// reserveOnce opens a hold with a retry key, as the API does. The stored answer is the ID.
func reserveOnce(h *replicatest.Host, agent, key string) (id hold.ID, once *replica.Once, isRepeated bool) {
	t, now := h.World.T, h.World.Now
	t.Helper()
	once = &replica.Once{Tenant: "default", Key: key, ForRetries: true}
	answer, isRepeated, err := h.Calls.Recall(now, once)
	if err != nil {
		t.Fatal(err)
	}
	if isRepeated {
		return hold.ID(answer), once, true
	}
	q := hold.Request{TTL: holdLife, OnExpiry: ratelimit.ExpiryCancel}
	q.Request = ratelimit.Request{Tenant: "default", Agent: agent, Tokens: ratelimit.Token, Money: replicatest.Dollar}
	out, kept, err := h.Calls.OpenHold(now, &q, once, func(got *replica.HoldOutcome) []byte { return append([]byte(nil), got.Hold.ID[:]...) })
	if err != nil || !kept {
		t.Fatalf("%+v, %v", out, err)
	}
	return out.Hold.ID, once, false
}

func (w *billingWorld) reserve(h *replicatest.Host, number int) {
	call := w.calls[number]
	if call.hold == (hold.ID{}) && w.chance.IntN(8) == 0 {
		// A node with schema 5 has opened the hold, and has failed before it told a peer.
		call.hold = hold.NewID(w.Now.Wall, 1<<40, uint32(number))
		return
	}
	id, _, isRepeated := reserveOnce(h, call.agent, fmt.Sprint("clawd-retry:", number))
	if isRepeated {
		w.seen["a reservation is repeated"]++
	} else {
		call.holds = append(call.holds, id)
	}
	if !call.isSent { // else nobody waits for this answer
		call.hold = id
	}
}

func (w *billingWorld) settle(h *replicatest.Host, call *billedCall) {
	if call.agent == purseAgent {
		for _, from := range w.Others(h) {
			w.flush(from)
			h.Pull(from)
		}
	}
	usage := call.usage
	used := int64(usage.InputTokens+usage.OutputTokens) * ratelimit.Token
	s := hold.Settlement{Tenant: "default", ID: call.hold, Agent: call.agent, Final: true, Used: used, Usage: &usage}
	out, _, err := h.Holds.Settle(w.Now, &s)
	if replica.LacksHold(err) {
		w.seen["a settlement lacks its hold"]++
		out, _, err = h.Calls.SettleDetached(w.Now, &s)
	}
	w.must(err)
	call.isSent = true
	w.accept(h, call, settled)
	switch {
	case out.Usage.Duplicate:
		w.seen["a settlement is repeated"]++
	case !call.hold.IsCompact():
		w.seen["a hold without the mark is settled"]++
	case w.chance.IntN(3) == 0:
		w.storeChargeApart(h, claim.ForEvent("default", call.hold.String()))
	}
}

// storeChargeApart gives a new claim the form of schema 5, in which its charge has a register of its own.
func (w *billingWorld) storeChargeApart(h *replicatest.Host, id claim.ID) {
	reg, _, err := h.Registers.Get(id.Key(h.ID).Encode())
	w.must(err)
	event, isReadable := claim.DecodeEvent(h.ID, &reg)
	if !isReadable || event.Charge == nil {
		return
	}
	_, err = h.Registers.Set(w.Now, id.ChargeKey(h.ID), crdt.Register{Value: event.Charge.Encode(), ExpiresAt: event.ForgetAt()})
	w.must(err)
	event.Charge = nil
	reg.Value = event.Encode()
	_, err = h.Registers.Set(w.Now, id.Key(h.ID), reg)
	w.must(err)
	w.seen["a charge is stored apart"]++
}

func (w *billingWorld) must(err error) {
	w.T.Helper()
	if err != nil {
		w.T.Fatal(err)
	}
}

func (w *billingWorld) report(h *replicatest.Host, e *rating.Event) {
	_, _, err := h.Billing.RecordUsage(w.Now, "default", e)
	w.must(err)
}

// reportLost bills a call as clients do when no node knows its hold. Such an event takes nothing
// from budgets, so for purseAgent it only repeats a settlement.
func (w *billingWorld) reportLost(h *replicatest.Host, call *billedCall) {
	if call.agent == purseAgent && !w.durable[fact{call, settled}] {
		return
	}
	e := call.usage
	e.EventID, e.Agent = call.hold.String(), call.agent
	w.report(h, &e)
	call.isSent = true
	w.accept(h, call, reportedLost)
	w.seen["a lost hold is reported"]++
}

func (w *billingWorld) correct(h *replicatest.Host, call *billedCall) {
	change := billing.UsageChange{EventID: call.hold.String(), Reason: "test", Usage: call.amendment}
	_, _, _, err := h.Billing.CorrectUsage(w.Now, "default", &change)
	if errors.Is(err, billing.ErrUnknownEvent) {
		return
	}
	w.must(err)
	w.accept(h, call, corrected)
	w.seen["an event is corrected"]++
}

// correctPrice states an amount that the price has never had, so that no node takes the
// correction for a repetition.
func (w *billingWorld) correctPrice(h *replicatest.Host) {
	w.dollars["early"]++
	_, _, err := h.Billing.CorrectPrice(w.Now, "default", priceOfModel("early", w.dollars["early"]), rating.PriceCorrection{Reason: "test"})
	w.must(err)
	w.flush(h)
}

// billsAt returns the bills of a node, by label and in a time zone. The other kinds of statement
// must have the same sums: by day, with the cache of lines, and divided at the change of a team.
func (w *billingWorld) billsAt(h *replicatest.Host) map[billItem]billSum {
	bills := make(map[billItem]billSum)
	today := rating.DayOf(w.Now.Wall)
	for _, agent := range billedAgents {
		var sums [3]billSum
		for i, in := range []billing.StatementRange{
			{Breakdown: rating.Breakdown{Zone: time.FixedZone("east", 2*3600), Sessions: true, Tags: true}},
			{Breakdown: rating.Breakdown{Zone: time.UTC}},
			{Breakdown: rating.Breakdown{Zone: time.UTC}, AllAgents: true, Stints: h.Billing.Timeline("default").Stints(agent)},
		} {
			in.From, in.To = today-1, today+1
			w.must(h.Billing.EachLine(w.Now, "default", agent, in, func(l *rating.Rated) error {
				sums[i] = sums[i].plus(l.Usage, l.Charge.Total)
				if in.Sessions {
					item := billItem{agent, l.Session, l.Tag}
					bills[item] = bills[item].plus(l.Usage, l.Charge.Total)
				}
				return nil
			}))
		}
		if sums[1] != sums[0] || sums[2] != sums[0] {
			w.T.Fatalf("the statements of %s at node %d differ: %+v", agent, h.ID, sums)
		}
	}
	return bills
}

func (w *billingWorld) checkOneHoldForEachKey() {
	for number, call := range w.calls {
		open := 0
		for _, id := range call.holds {
			if v, err := w.Nodes[0].Holds.Get(w.Now, "default", id); err == nil && v.State == hold.Open {
				open++
			}
		}
		if open > 1 {
			w.T.Fatalf("call %d has %d open holds", number, open)
		}
		if len(call.holds) > 1 {
			w.seen["a key has two holds"]++
		}
	}
}

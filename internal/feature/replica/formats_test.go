package replica_test

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/replicatest"
)

var formatSeeds = flag.Int("format-seeds", 25, "histories that are billed under both formats")

// Two clusters get the same generated calls, losses of messages and crashes. One keeps the formats
// of release 0.9.0. The nodes of the other switch to the compact ones, each at its own time.
func TestBothFormatsGiveTheSameBills(t *testing.T) {
	seen := make(map[string]int)
	for seed := range uint64(*formatSeeds) {
		old, mixed := billHistory(t, seed, false, make(map[string]int)), billHistory(t, seed, true, seen)
		for i := range mixed {
			if old[i] != mixed[i] {
				t.Fatalf("seed %d, with the old formats:\n%s\nwith the compact ones:\n%s", seed, old[i], mixed[i])
			}
		}
	}
	for _, what := range []string{
		"an old hold is settled after the switch", "a compact hold is settled before the switch", "a settlement lacks its hold",
		"a settlement is repeated", "a reservation is repeated", "a key has two holds", "an event is corrected", "a lost hold is reported",
		"the budgets are compared",
	} {
		if seen[what] < 5 {
			t.Errorf("only %d times: %s", seen[what], what)
		}
	}
}

// billedCall is a call as its client sees it.
type billedCall struct {
	agent    string
	holds    []hold.ID // that the client's attempts have got
	hold     hold.ID   // that the client uses
	usage    rating.Event
	isBilled bool
}

// keepsItsLaterHold reports whether a node with the old formats has opened a duplicate of a compact hold. Its claim wins.
func (c *billedCall) keepsItsLaterHold() bool {
	first := slices.IndexFunc(c.holds, hold.ID.IsCompact)
	return c.agent == "bot-1" && first >= 0 && slices.ContainsFunc(c.holds[first:], func(id hold.ID) bool { return !id.IsCompact() })
}

type billingWorld struct {
	*replicatest.World
	chance *rand.Rand
	calls  []*billedCall
	seen   map[string]int
	bills  []string

	conflicts int
}

const (
	billingSteps = 120
	holdLife     = 5 * time.Minute
)

var billedAgents = []string{"bot-1", "bot-2"}

// billHistory returns the statements of all nodes at several times, and at last the budgets. Its
// draws do not depend on the formats.
func billHistory(t *testing.T, seed uint64, switches bool, seen map[string]int) []string {
	w := billingWorld{World: replicatest.NewWorld(t, 3, replicatest.PerHour(1000)), chance: replicatest.Seeded(seed), seen: seen}
	first := w.Nodes[0]
	spend := []ratelimit.LimitSpec{replicatest.PerDay("spend", ratelimit.Money, 8_000_000)}
	first.Limit(ratelimit.Policy{Name: "red", Limits: spend})
	first.Limit(ratelimit.Policy{Name: "blue", Limits: spend})
	first.Limit(ratelimit.Policy{Name: "one", Match: "bot-1", Limits: spend})
	first.Limit(ratelimit.Policy{Name: "two", Match: "bot-2", Parent: "red", Limits: spend})
	first.Price(priceOfModel("early", 3))
	w.Agree()

	switchAt := []int{w.chance.IntN(billingSteps / 2), w.chance.IntN(billingSteps / 2), w.chance.IntN(billingSteps)}
	priceAt, moveAt := w.chance.IntN(billingSteps), w.chance.IntN(billingSteps)
	for step := range billingSteps {
		w.Pass(time.Duration(1+w.chance.IntN(1500)) * time.Millisecond)
		for i, h := range w.Nodes {
			if switches && step >= switchAt[i] {
				beginCompactFormats(h)
			}
		}
		if step == priceAt {
			first.Price(priceOfModel("late", 5))
			first.Flush()
		}
		if step == moveAt {
			first.Limit(ratelimit.Policy{Name: "two", Match: "bot-2", Parent: "blue", Limits: spend})
			first.Flush()
		}
		w.act(w.Nodes[w.chance.IntN(len(w.Nodes))])
		if step%20 == 19 {
			w.noteStatements()
		}
	}
	w.Agree()
	w.checkOneHoldForEachKey()
	w.Pass(holdLife + time.Minute) // the abandoned holds return their money
	w.Agree()
	w.Agree()
	w.noteStatements()
	if slices.ContainsFunc(w.calls, (*billedCall).keepsItsLaterHold) {
		return w.bills // Another hold is cancelled than under the old formats. A call without a price counts as held only if its hold stays.
	}
	seen["the budgets are compared"]++
	for _, h := range w.Nodes {
		w.bills = append(w.bills, fmt.Sprintf("the budget of bot-1 at node %d has %d left", h.ID, h.Purse()))
	}
	return w.bills
}

// beginCompactFormats must be repeated after a start, because the stores of a World have no identity.
func beginCompactFormats(h *replicatest.Host) {
	if err := h.Node.Store.BeginCompactFormats(); err != nil {
		h.World.T.Fatal(err)
	}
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
		w.calls = append(w.calls, &billedCall{agent: billedAgents[w.chance.IntN(2)], usage: w.drawUsage()})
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
	case kind < 74:
		w.correct(h, call)
	case kind < 76:
		_, _, _ = h.Billing.CorrectPrice(w.Now, "default", priceOfModel("early", rating.Nano(1+w.chance.IntN(9))), rating.PriceCorrection{Reason: "test"})
	case kind < 79:
		h.Crash()
	default:
		from := w.Others(h)[w.chance.IntN(2)]
		from.Flush()
		h.Pull(from)
		h.Tick(w.Now)
	}
	if w.chance.IntN(10) > 0 {
		h.Flush()
	}
}

// drawUsage also draws amounts that fill the fields of a line row, or that exceed them.
func (w *billingWorld) drawUsage() rating.Event {
	scale := []uint64{1, 1, 1, 1000, 1_000_000}[w.chance.IntN(5)]
	input, output := (1+w.chance.Uint64N(2500))*scale, w.chance.Uint64N(20)*scale
	return rating.Event{
		Model: []string{"early", "early", "late"}[w.chance.IntN(3)], Session: []string{"", "chat"}[w.chance.IntN(2)], Tag: []string{"", "web"}[w.chance.IntN(2)],
		Usage: rating.Usage{
			InputTokens: input, CachedInputTokens: input / 3 * w.chance.Uint64N(2), OutputTokens: output, ReasoningTokens: output / 2 * w.chance.Uint64N(2),
			Requests: []uint64{1, 1, 1, 40_000}[w.chance.IntN(4)], Classes: rating.Classes{CacheWriteTokens: input / 4 * w.chance.Uint64N(2)},
		},
	}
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
	id, _, isRepeated := reserveOnce(h, call.agent, fmt.Sprint("clawd-retry:", number))
	if isRepeated {
		w.seen["a reservation is repeated"]++
	} else {
		call.holds = append(call.holds, id)
	}
	if !call.isBilled { // else nobody waits for this answer
		call.hold = id
	}
}

func (w *billingWorld) settle(h *replicatest.Host, call *billedCall) {
	usage := call.usage
	s := hold.Settlement{Tenant: "default", ID: call.hold, Agent: call.agent, Final: true, Used: ratelimit.Token, Usage: &usage}
	out, _, err := h.Holds.Settle(w.Now, &s)
	if replica.LacksHold(err) {
		w.seen["a settlement lacks its hold"]++
		out, _, err = h.Calls.SettleDetached(w.Now, &s)
	}
	w.noteConflict(err)
	call.isBilled = true
	switch isCompact := h.Node.Store.HasCompactFormats(); {
	case out.Usage.Duplicate:
		w.seen["a settlement is repeated"]++
	case isCompact && !call.hold.IsCompact():
		w.seen["an old hold is settled after the switch"]++
	case !isCompact && call.hold.IsCompact():
		w.seen["a compact hold is settled before the switch"]++
	}
}

func (w *billingWorld) report(h *replicatest.Host, e *rating.Event) {
	_, _, err := h.Billing.RecordUsage(w.Now, "default", e)
	w.noteConflict(err)
}

// noteConflict counts the refusals of repeated events. A node refuses one if it has received the
// event in parts, but not yet the price that has divided it.
func (w *billingWorld) noteConflict(err error) {
	if errors.Is(err, billing.ErrEventConflict) {
		w.conflicts++
	} else if err != nil {
		w.T.Fatal(err)
	}
}

// reportLost bills a call as released clients do when no node knows its hold.
func (w *billingWorld) reportLost(h *replicatest.Host, call *billedCall) {
	e := call.usage
	e.EventID, e.Agent = call.hold.String(), call.agent
	w.report(h, &e)
	call.isBilled = true
	w.seen["a lost hold is reported"]++
}

func (w *billingWorld) correct(h *replicatest.Host, call *billedCall) {
	change := billing.UsageChange{EventID: call.hold.String(), Reason: "test"}
	if w.chance.IntN(2) == 0 {
		change.Usage = rating.Usage{InputTokens: 2 * call.usage.InputTokens, OutputTokens: 1, Requests: 1}
	}
	_, _, _, err := h.Billing.CorrectUsage(w.Now, "default", &change)
	if err == nil {
		w.seen["an event is corrected"]++
	} else if !errors.Is(err, billing.ErrUnknownEvent) && !errors.Is(err, billing.ErrCorrected) {
		w.T.Fatal(err)
	}
}

// noteStatements notes each kind of statement on each node: by day and by label and zone, with the
// cache of lines and without it, and divided at the change of a team.
func (w *billingWorld) noteStatements() {
	w.bills = append(w.bills, fmt.Sprint(w.conflicts, " events were refused"))
	today := rating.DayOf(w.Now.Wall)
	for _, h := range w.Nodes {
		for _, agent := range billedAgents {
			for _, in := range []billing.StatementRange{
				{Breakdown: rating.Breakdown{Zone: time.UTC}},
				{Breakdown: rating.Breakdown{Zone: time.UTC}, AllAgents: true, Stints: h.Billing.Timeline("default").Stints(agent)},
				{Breakdown: rating.Breakdown{Zone: time.FixedZone("east", 2*3600), Sessions: true, Tags: true}},
			} {
				in.From, in.To = today-1, today+1
				var lines []string
				err := h.Billing.EachLine(w.Now, "default", agent, in, func(l *rating.Rated) error {
					lines = append(lines, fmt.Sprintf("%+v %+v %v approximate=%v", l.Line, l.Labels, l.Charge.Total, l.Approximate))
					return nil
				})
				if err != nil {
					w.T.Fatal(err)
				}
				w.bills = append(w.bills, fmt.Sprintf("%s at node %d:\n%s", agent, h.ID, strings.Join(lines, "\n")))
			}
		}
	}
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

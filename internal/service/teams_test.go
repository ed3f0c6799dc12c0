package service

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/internal/service/webhook"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/replicatest"
)

// company is a tenant on some nodes in virtual time. It begins on 14 November 2023.
type company struct {
	*replicatest.World
	services []*Service
	events   int
}

var byAdmin = api.ChangeCall{Tenant: api.DefaultTenant}

func newCompany(t *testing.T, nodes int) *company {
	c := &company{World: replicatest.NewWorld(t, nodes, replicatest.PerHour(1_000_000))}
	for _, h := range c.Nodes {
		c.services = append(c.services, c.serve(h))
	}
	first := c.Nodes[0].Billing
	must(first.SetClosing(c.Now, api.DefaultTenant, billing.Closing{Days: 35}))
	c.Nodes[0].Price(rating.Price{Model: "*", Currency: "USD", PerRequest: rating.Unit, EffectiveFrom: 1})
	c.Settle()
	return c
}

func (c *company) serve(h *replicatest.Host) *Service {
	return NewProcess(Options{
		Now: func() crdt.Instant { return c.Now }, Wait: func(context.Context, commit.Wait) error { return nil },
		Guard: access.NewGuard(access.Options{}), Logger: slog.New(slog.DiscardHandler), Notify: func(webhook.Event) {},
		Telemetry: telemetry.NewRecorder(telemetry.NewRegistry(prometheus.NewRegistry()), -1), Name: func() string { return "a" },
	}).Load(h.ID, h.Replica, nil)
}

func teamWith(name string, dollars int64) wire.Policy {
	budget := ratelimit.LimitSpec{Name: "month", Unit: ratelimit.Money, Scope: ratelimit.ScopeGroup, Capacity: ratelimit.WholeQuantity(dollars)}
	budget.Window = &ratelimit.Window{Unit: ratelimit.Monthly}
	return wire.Policy{Name: name, Team: true, Limits: []ratelimit.LimitSpec{budget}}
}

func (c *company) change(in wire.Change) []wire.Effect {
	defer c.Pass(time.Second)
	return must(c.services[0].Admin.Change(c.T.Context(), byAdmin, in)).Effects
}

// spend bills dollars at a node, and takes them from the budgets. It returns the ID of the event.
func (c *company) spend(s *Service, e rating.Event, dollars uint64) string {
	c.events++
	e.EventID = fmt.Sprint("e", c.events)
	e.Requests = dollars
	e.Consume = true
	if e.Model == "" {
		e.Model = "gpt-5"
	}
	out := make([]api.UsageOutcome, 1)
	if err := s.RecordUsage(c.T.Context(), api.DefaultTenant, []rating.Event{e}, out); err != nil || out[0].Err != nil {
		c.T.Fatal(err, out[0].Err)
	}
	c.Pass(time.Millisecond)
	return e.EventID
}

// amounts returns the dollars of a statement of November by its dimensions.
func (c *company) amounts(s *Service, q api.StatementQuery) map[string]int64 {
	q.Tenant = api.DefaultTenant
	statement := must(s.Statements.TenantStatement(c.T.Context(), q))
	found, sum := make(map[string]int64), wire.Money(0)
	for _, it := range statement.Items {
		key := ""
		for _, name := range q.Dimensions() {
			key += "/" + it.Dimension(name)
		}
		if it.Amount == nil {
			continue
		}
		found[key[1:]] = int64(*it.Amount / rating.Unit)
		sum += *it.Amount
	}
	if sum != statement.Total {
		c.T.Fatalf("the items add up to %v, and the total is %v", sum, statement.Total)
	}
	return found
}

func (c *company) expect(q api.StatementQuery, want map[string]int64) {
	c.T.Helper()
	for i, s := range c.services {
		if got := c.amounts(s, q); !maps.Equal(got, want) {
			c.T.Fatalf("node %d has %v by %s, want %v", i, got, q.GroupBy, want)
		}
	}
}

func (c *company) budgetOf(s *Service, team string) wire.Budget {
	return must(s.Admin.Team(c.T.Context(), api.DefaultTenant, team)).Budgets[0]
}

// books is what an accountant would write down: each amount with its day and its team.
type books struct {
	names   []string           // of the teams, by their numbers
	stints  map[string][]stint // by member
	amounts map[entry]int64
	used    map[int]int64 // by team, since its last reset
}

type stint struct {
	from int64
	team int // -1 = none
}

type entry struct {
	day  uint32
	team int
}

func (b *books) teamAt(member string, ms int64) (team int) {
	for _, s := range b.stints[member] {
		if s.from <= ms {
			team = s.team
		}
	}
	return team
}

func (b *books) statement() map[string]int64 {
	want := make(map[string]int64)
	for e, dollars := range b.amounts {
		name := ""
		if e.team >= 0 {
			name = b.names[e.team]
		}
		want[time.UnixMilli(rating.DayStart(e.day)).UTC().Format(time.DateOnly)+"/"+name] += dollars
	}
	return want
}

// After each step, the statement by day and team on every node equals the books, in which no entry ever changes. So the past does not
// change, the nodes agree, and the teams add up to the total.
func TestRandomChangesKeepStatementsAndBudgets(t *testing.T) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { runRandomChanges(t, replicatest.Seeded(seed)) })
	}
}

func runRandomChanges(t *testing.T, random *rand.Rand) {
	c, ctx := newCompany(t, 3), t.Context()
	b := &books{names: []string{"red", "green", "blue"}, stints: map[string][]stint{}, amounts: map[entry]int64{}, used: map[int]int64{}}
	members, spare := []string{"ada", "bob", "cy", "di"}, "grey"
	start := wire.Change{}
	for _, name := range b.names {
		start.Put = append(start.Put, teamWith(name, 1_000_000))
	}
	for i, name := range members {
		start.Put = append(start.Put, wire.Policy{Name: name, Parent: b.names[i%3]})
		b.stints[name] = []stint{{0, i % 3}}
	}
	c.change(start)
	c.Settle()
	book := func(s *Service, member string, at int64) {
		dollars, team := 1+random.Int64N(9), b.teamAt(member, at)
		c.spend(s, rating.Event{Agent: member, OccurredAt: rating.UnixMS(at), Session: fmt.Sprint("s", random.IntN(3))}, uint64(dollars))
		b.amounts[entry{rating.DayOf(at), team}] += dollars
		b.used[team] += dollars
	}
	for _, member := range members {
		book(c.services[0], member, c.Now.Wall)
	}
	for range 80 {
		c.Settle()
		c.Pass([]time.Duration{2 * time.Second, time.Minute, 9 * time.Hour}[random.IntN(3)])
		node := random.IntN(3)
		s, member, team := c.services[node], members[random.IntN(len(members))], random.IntN(3)
		switch present := b.teamAt(member, c.Now.Wall); random.IntN(10) {
		case 0, 1:
			must(s.Admin.PutMember(ctx, byAdmin, b.names[team], member, wire.MemberSettings{}))
			b.stints[member] = append(b.stints[member], stint{c.Now.Wall, team})
		case 2: // a team takes the name that another one has given up
			must(s.Admin.PutTeam(ctx, byAdmin, spare, wire.TeamSettings{RenamedFrom: b.names[team]}))
			b.names[team], spare = spare, b.names[team]
		case 3:
			if present >= 0 {
				must(s.Admin.RemoveMember(ctx, byAdmin, b.names[present], member))
				b.stints[member] = append(b.stints[member], stint{c.Now.Wall, -1})
			}
		case 4:
			must(s.Admin.Change(ctx, byAdmin, wire.Change{Reset: &wire.Reset{Owner: b.names[team]}}))
			b.used[team] = 0
		case 5, 6:
			book(s, member, c.Now.Wall-random.Int64N([]int64{100_000, 5 * 86_400_000}[random.IntN(2)]))
		case 7:
			c.Nodes[node].Crash()
			c.services[node] = c.serve(c.Nodes[node])
		default:
			book(s, member, c.Now.Wall)
		}
		c.Settle()
		c.expect(api.StatementQuery{GroupBy: "day,team"}, b.statement())
		for team, name := range b.names {
			if used := c.budgetOf(c.services[node], name).Used; used != fmt.Sprint(b.used[team]) {
				t.Fatalf("the budget of %s has %s used, want %d", name, used, b.used[team])
			}
		}
	}
	// Other views divide the same lines in other ways.
	tokyo, byTeam := time.FixedZone("Tokyo", 9*3600), c.amounts(c.services[0], api.StatementQuery{GroupBy: "team"})
	c.expect(api.StatementQuery{GroupBy: "team", Zone: tokyo}, byTeam)
	for _, name := range b.names {
		sum := int64(0)
		for dollars := range maps.Values(c.amounts(c.services[1], api.StatementQuery{GroupBy: "session", Team: name})) {
			sum += dollars
		}
		if spent := must(c.services[2].Admin.Team(ctx, api.DefaultTenant, name)).Spent; sum != byTeam[name] || spent != wire.Money(sum)*rating.Unit {
			t.Errorf("%s has %d by session, %v in its view, and %d by team", name, sum, spent, byTeam[name])
		}
	}
}

func TestAVoidAfterAMoveReturnsTheMoneyToItsTeam(t *testing.T) {
	c := newCompany(t, 2)
	c.change(wire.Change{Put: []wire.Policy{teamWith("red", 100), teamWith("blue", 100), {Name: "bots", Match: "bot-*", Parent: "red"}}})
	c.spend(c.services[0], rating.Event{Agent: "bot-1"}, 5)
	c.change(wire.Change{Put: []wire.Policy{{Name: "bots", Match: "bot-*", Parent: "blue"}}})
	c.spend(c.services[0], rating.Event{Agent: "bot-1"}, 3)
	wrong := c.spend(c.services[0], rating.Event{Agent: "bot-1"}, 40)
	c.Settle()
	must(c.services[1].Statements.CorrectUsage(t.Context(), api.DefaultTenant, api.UsageCorrection{EventID: wrong, Reason: "a test"}))
	c.Settle()
	c.expect(api.StatementQuery{GroupBy: "team"}, map[string]int64{"red": 5, "blue": 3})
}

func TestAPolicyThatAppliesFirstTakesAnAgentOutOfItsTeamFromThenOn(t *testing.T) {
	c := newCompany(t, 1)
	s, own := c.services[0], replicatest.PerHour(1000)
	own.Name = "bot-1"
	c.change(wire.Change{Put: []wire.Policy{teamWith("red", 100), {Name: "bots", Match: "bot-*", Parent: "red"}}})
	c.spend(s, rating.Event{Agent: "bot-1"}, 1)
	if effects := c.change(wire.Change{Put: []wire.Policy{own}}); len(effects) != 1 || effects[0].Team != "red" || !effects[0].Lifts {
		t.Errorf("the effects are %+v", effects)
	}
	c.spend(s, rating.Event{Agent: "bot-1"}, 2)
	c.change(wire.Change{Delete: []string{"bot-1"}})
	c.spend(s, rating.Event{Agent: "bot-1"}, 4)
	c.expect(api.StatementQuery{GroupBy: "team"}, map[string]int64{"red": 5, "": 2})
}

func TestStatementsSelectTeamsAndProviders(t *testing.T) {
	c := newCompany(t, 1)
	s, below := c.services[0], teamWith("lab", 100)
	below.Parent = "science"
	c.spend(s, rating.Event{Agent: "ada"}, 7) // before she joins
	c.change(wire.Change{Put: []wire.Policy{teamWith("science", 100), below, {Name: "ada", Parent: "lab"}, {Name: "bob", Parent: "science"}}})
	c.spend(s, rating.Event{Agent: "ada", Model: "claude-sonnet-4-5"}, 1)
	c.spend(s, rating.Event{Agent: "ada", Model: "azure/gpt-5"}, 2)
	c.spend(s, rating.Event{Agent: "bob"}, 4)
	c.expect(api.StatementQuery{GroupBy: "team"}, map[string]int64{"": 7, "lab": 3, "science": 4})
	c.expect(api.StatementQuery{GroupBy: "provider", Team: "science"}, map[string]int64{"anthropic": 1, "azure": 2, "openai": 4})
	c.expect(api.StatementQuery{GroupBy: "agent", Provider: "OpenAI"}, map[string]int64{"ada": 7, "bob": 4})
}

func TestANewTeamWithTheOldNameOfAnotherBeginsAtZero(t *testing.T) {
	c := newCompany(t, 1)
	s := c.services[0]
	c.change(wire.Change{Put: []wire.Policy{teamWith("red", 100), {Name: "ada", Parent: "red"}}})
	c.spend(s, rating.Event{Agent: "ada"}, 60)
	must(s.Admin.TopUp(t.Context(), api.DefaultTenant, "", wire.TopUpRequest{ID: "more", Owner: "red", Amount: "50"}))
	if effects := c.change(wire.Change{Rename: map[string]string{"red": "blue"}}); len(effects) > 0 {
		t.Errorf("a new name has effects: %+v", effects)
	}
	c.change(wire.Change{Put: []wire.Policy{teamWith("red", 100), {Name: "bob", Parent: "red"}}})
	c.spend(s, rating.Event{Agent: "bob"}, 1)
	if blue, red := c.budgetOf(s, "blue"), c.budgetOf(s, "red"); blue.Left != "90" || red.Left != "99" {
		t.Errorf("blue has %s left, and red %s", blue.Left, red.Left)
	}
	c.expect(api.StatementQuery{GroupBy: "team"}, map[string]int64{"blue": 60, "red": 1})
}

func TestAnImportIsNotThePresentRate(t *testing.T) {
	c := newCompany(t, 2)
	c.change(wire.Change{Put: []wire.Policy{teamWith("red", 1500), {Name: "ada", Parent: "red"}}})
	c.Settle()
	for day := range int64(14) {
		c.spend(c.services[0], rating.Event{Agent: "ada", OccurredAt: rating.UnixMS(c.Now.Wall - day*86_400_000)}, 18)
	}
	c.Settle()
	for i, s := range c.services {
		b := c.budgetOf(s, "red")
		if forecast := must(rating.ParseMoney(b.Forecast)) / rating.Unit; b.ExhaustedAt != 0 || forecast < 530 || forecast > 550 {
			t.Errorf("node %d expects %s after 30 days of $18, and the end at %v", i, b.Forecast, b.ExhaustedAt)
		}
	}
	c.spend(c.services[0], rating.Event{Agent: "ada"}, 500)
	if b := c.budgetOf(c.services[0], "red"); b.ExhaustedAt == 0 {
		t.Errorf("$500 at once leave the forecast at %s", b.Forecast)
	}
}

func TestAbsurdUsageIsFlaggedAndNoSumOverflows(t *testing.T) {
	c := newCompany(t, 1)
	s := c.services[0]
	c.spend(s, rating.Event{Agent: "honest"}, 2)
	c.spend(s, rating.Event{Agent: "twice"}, 600_000_000)
	c.spend(s, rating.Event{Agent: "twice"}, 600_000_000)
	q := api.StatementQuery{Tenant: api.DefaultTenant, GroupBy: "agent"}
	got := must(s.Statements.TenantStatement(t.Context(), q))
	if honest, twice := got.Items[0], got.Items[1]; got.Total != 2*rating.Unit || !got.Excessive || honest.Excessive || !twice.Excessive {
		t.Errorf("the statement is %+v", got)
	}
	for i := range 16 {
		c.spend(s, rating.Event{Agent: fmt.Sprint("many-", i)}, 600_000_000)
	}
	q.Limit = 5
	summary := must(s.Statements.UsageSummary(t.Context(), q))
	if summary.Total != rating.MaxAmount || !summary.Excessive || slices.Min(summary.Daily) < 0 || *summary.Models.Items[0].Amount != rating.MaxAmount {
		t.Errorf("the summary is %+v", summary)
	}
}

func TestADepartmentExplainsWhatItsTeamsSpentBeforeTheyJoined(t *testing.T) {
	c := newCompany(t, 1)
	s, lab := c.services[0], teamWith("lab", 100)
	c.change(wire.Change{Put: []wire.Policy{teamWith("science", 100), lab, {Name: "ada", Parent: "lab"}}})
	lab.Parent = "science"
	c.change(wire.Change{Put: []wire.Policy{lab}})
	c.spend(s, rating.Event{Agent: "ada", OccurredAt: rating.UnixMS(c.Now.Wall - 86_400_000)}, 7)
	c.spend(s, rating.Event{Agent: "ada"}, 2)
	m := must(s.Admin.Team(t.Context(), api.DefaultTenant, "science")).Members[0]
	if own := must(s.Admin.Team(t.Context(), api.DefaultTenant, "lab")).Spent; m.SpentOutside != 7*rating.Unit || m.Spent+m.SpentOutside != own {
		t.Errorf("the department shows %v and %v of the %v of its team", m.Spent, m.SpentOutside, own)
	}
}

func TestAnotherSpellingOfANameIsNoSecondMember(t *testing.T) {
	c := newCompany(t, 1)
	c.change(wire.Change{Put: []wire.Policy{teamWith("red", 100), {Name: "ada", Parent: "red"}}})
	for _, name := range []string{"ada ", "\u00a0ada", "Ada"} {
		if _, err := c.services[0].Admin.PutMember(t.Context(), byAdmin, "red", name, wire.MemberSettings{}); err == nil {
			t.Errorf("%q is a second member", name)
		}
	}
}

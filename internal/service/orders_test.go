package service

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/catalog"
	"github.com/openclaw/clawd/internal/service/admin"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

func (o *offices) expectStopped(want ...string) {
	o.T.Helper()
	o.Settle()
	for _, s := range o.services {
		got := slices.DeleteFunc([]string{"ada", "bob"}, func(name string) bool { return s.MayContinue(api.DefaultTenant, name) == nil })
		if !slices.Equal(got, want) {
			o.T.Fatalf("%q are stopped, want %q", got, want)
		}
	}
}

func TestASuspensionCanBeUndoneForSevenDays(t *testing.T) {
	const suspended = "suspended bob: team blue; removed in 7 days"
	o := newOffices(t)
	var logged []string
	o.b.Audit = func(e wire.AuditEntry) { logged = append(logged, e.Changes) }
	right, wrong := twoPeople(), twoPeople()
	wrong.Members = wrong.Members[:1]
	wrong.Prune = true
	keys := must(o.a.Admin.ApplyLineup(t.Context(), o.admin, right)).Keys
	pass := func(d time.Duration) {
		o.Pass(d)
		o.b.Admin.RemoveSuspended(t.Context())
	}

	o.apply(wrong, suspended)
	pass(admin.SuspensionLife - time.Hour)
	o.expectStopped("bob")
	o.apply(right, "resumed bob")
	pass(2 * time.Hour)
	o.expectStopped()
	o.expectLive(keys, true, true)

	o.apply(wrong, suspended)
	pass(admin.SuspensionLife - time.Hour)
	o.apply(wrong)
	pass(2 * time.Hour)
	o.Settle()
	o.expectLive(keys, true, false)
	if !slices.Equal(logged, []string{"removed bob"}) {
		t.Errorf("the audit log has %q", logged)
	}
	o.apply(right, "added bob: team blue")
	o.expectStopped()

	must(o.a.StopAgent(t.Context(), api.DefaultTenant, wire.Stop{Agent: "bob", Reason: "loops"}))
	o.apply(wrong, suspended)
	o.apply(right, "resumed bob")
	o.expectStopped("bob")
}

func TestNoImportEndsASuspensionByName(t *testing.T) {
	o := newOffices(t)
	right, wrong := twoPeople(), twoPeople()
	wrong.Members = wrong.Members[:1]
	wrong.Prune = true
	importWith := func(budget string) string {
		right.Members[1].Budget = &budget
		return fmt.Sprint(must(o.a.Admin.ApplyLineup(t.Context(), o.admin, right)).Effects)
	}
	importWith("1/month")
	o.apply(wrong, "suspended bob: team blue; removed in 7 days")
	if effects := importWith("2/month"); strings.Contains(effects, "stay denied") {
		t.Errorf("bob is resumed with the effects %s", effects)
	}
	o.apply(wrong, "suspended bob: team blue; removed in 7 days")
	must(o.a.Admin.ApplyLineup(t.Context(), o.admin, wire.Lineup{Suspend: []string{"ada", "bob"}}))
	o.apply(wrong)
	if effects := importWith("2/month"); !strings.Contains(effects, "clawd agents resume bob") {
		t.Errorf("the effects are %s", effects)
	}
	o.expectStopped("ada", "bob")
	if err := o.b.MayContinue(api.DefaultTenant, "bob"); !strings.Contains(err.Error(), "by an administrator") {
		t.Error(err)
	}
	must(0, o.a.ResumeAgent(t.Context(), api.DefaultTenant, "bob"))
	o.expectStopped("ada")
}

func TestAStopOfATeamStopsItsMembers(t *testing.T) {
	o := newOffices(t)
	must(o.a.Admin.ApplyLineup(t.Context(), o.admin, twoPeople()))
	stop := func(name string, isUnscoped bool, want string) {
		t.Helper()
		if got := must(o.a.StopAgent(t.Context(), api.DefaultTenant, wire.Stop{Agent: name, Team: isUnscoped})).Effect.Text; !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
	stop("Blue", true, "Did you mean blue?")
	stop("blue", false, "")
	o.expectStopped()
	stop("blue", true, "1 now")
	o.expectStopped("bob")
	must(o.a.Admin.PutTeam(t.Context(), o.admin, "red", wire.TeamSettings{Parent: new("blue")}))
	o.expectStopped("ada", "bob")
	if _, err := o.a.Admin.PutTeam(t.Context(), o.admin, "green", wire.TeamSettings{RenamedFrom: "blue"}); err == nil {
		t.Error("a new name has ended the stop")
	}
	if err := o.b.ResumeAgent(t.Context(), api.DefaultTenant, "blue"); err != nil {
		t.Fatal(err)
	}
	o.expectStopped()
}

// labWithAda has one team and one member with budgets.
func labWithAda(t *testing.T, team, own string) (*company, *Service) {
	o := newOffices(t)
	setBudgets(o.company, team, own)
	o.Settle()
	return o.company, o.a
}

func setBudgets(c *company, team, own string) []wire.Effect {
	c.agreeOnRights()
	defer c.Pass(time.Second)
	return must(c.services[0].Admin.ApplyLineup(c.T.Context(), byAdmin, wire.Lineup{
		Add: true, Teams: []wire.LineupTeam{{Name: "lab", Budget: &team}}, Members: []wire.LineupMember{{Name: "ada", Team: "lab", Budget: &own}},
	})).Effects
}

// usedAndLeft returns the dollars of each budget of ada.
func usedAndLeft(t *testing.T, s *Service) (used, left []int64) {
	policy, _ := s.replica.Buckets.Policies().Table(api.DefaultTenant).Lookup("ada")
	for _, rule := range policy.Plan.Rules {
		u, l, err := s.replica.Buckets.MeasureBudget(s.Now(), &ratelimit.Request{Tenant: api.DefaultTenant, Agent: "ada"}, rule)
		if err != nil {
			t.Fatal(err)
		}
		used = append(used, u/int64(rating.Unit))
		left = append(left, l/int64(rating.Unit))
	}
	return used, left
}

func TestAnOrderSaysIfTheCallsStayDenied(t *testing.T) {
	for name, order := range map[string]func(c *company, team string) []wire.Effect{
		"top-up": func(c *company, _ string) []wire.Effect {
			return []wire.Effect{must(c.services[0].Admin.TopUp(t.Context(), api.DefaultTenant, "", wire.TopUpRequest{ID: "1", Owner: "ada", Amount: "5"})).Effect}
		},
		"reset": func(c *company, _ string) []wire.Effect {
			return c.change(wire.Change{Reset: &wire.Reset{Owner: "ada"}})
		},
		"raise": func(c *company, team string) []wire.Effect { return setBudgets(c, team, "15/month") },
	} {
		for _, team := range []string{"10/month", "100/month"} {
			for _, spent := range []uint64{1, 10, 20} {
				c, s := labWithAda(t, team, "10/month")
				c.spend(s, rating.Event{Agent: "ada"}, spent)
				effects := order(c, team)
				_, left := usedAndLeft(t, s)
				if warns := slices.ContainsFunc(effects, func(e wire.Effect) bool { return e.Kind == wire.EffectNone }); warns != (slices.Min(left) <= 0) {
					t.Errorf("%s after $%d in a team with %s leaves %v: %v", name, spent, team, left, effects)
				}
			}
		}
	}
}

func TestABanOfNoKnownModelSaysSo(t *testing.T) {
	c := newCompany(t, 1)
	c.expectEffects(wire.Change{Put: []ratelimit.Policy{{Name: "lab", Team: true, AllowedModels: []string{"azure/*", "gpt-5", "!opus", "!claude-opus"}}}},
		"no_effect: The pattern !opus of lab matches no known model. Did you mean !*opus*?",
		"no_effect: The pattern !claude-opus of lab matches no known model. Did you mean !claude-opus*?")
}

func TestAPatternInThePlaceOfANameSaysSo(t *testing.T) {
	c := newCompany(t, 1)
	p := ratelimit.DefaultPolicy()
	p.Name = "bot:*"
	c.expectEffects(wire.Change{Put: []ratelimit.Policy{p}},
		"no_effect: The name bot:* is not a pattern, so the policy matches only an agent with exactly that name. To match several agents, set match.")
	p.Name, p.Match = "web:*", "web:*"
	c.expectEffects(wire.Change{Put: []ratelimit.Policy{p}})
}

func TestABanOfNoKnownModelParsesNoPrice(t *testing.T) {
	c := newCompany(t, 1)
	pattern := "!unknown"
	ban := testing.AllocsPerRun(1, func() {
		pattern += "x"
		c.change(wire.Change{Put: []ratelimit.Policy{{Name: "lab", Team: true, AllowedModels: []string{pattern}}}})
	})
	parse := testing.AllocsPerRun(1, func() { _ = catalog.Included.Check() })
	if ban >= parse {
		t.Errorf("the ban makes %v allocations, and parsing all prices makes %v", ban, parse)
	}
}

func TestABudgetEqualsTheBillOfItsPeriod(t *testing.T) {
	c, s := labWithAda(t, "900/month", "250/month")
	expect := func(want int64) {
		t.Helper()
		if used, _ := usedAndLeft(t, s); !slices.Equal(used, []int64{want, want}) {
			t.Fatalf("the budgets count %v, want %d", used, want)
		}
	}
	c.spend(s, rating.Event{Agent: "ada"}, 200)
	c.Pass(24 * time.Hour)
	for today := int64(1); today < 6; today += 2 {
		c.spend(s, rating.Event{Agent: "ada"}, 1)
		setBudgets(c, "90/day", "20/day")
		expect(today)
		c.spend(s, rating.Event{Agent: "ada"}, 1)
		setBudgets(c, "900/month", "250/month")
		expect(200 + today + 1)
	}

	imported := []rating.Event{{EventID: "imported", Agent: "ada", Model: "gpt-5"}}
	imported[0].Requests = 30
	if err := s.RecordUsage(t.Context(), api.DefaultTenant, imported, make([]api.UsageOutcome, 1)); err != nil {
		t.Fatal(err)
	}
	expect(206)
	for range 2 {
		c.change(wire.Change{Recount: true})
		expect(236)
	}
}

func TestOnlyNewPeopleGetTheDefaultBudget(t *testing.T) {
	_, s := labWithAda(t, "", "5/day")
	in := wire.Lineup{Add: true, Members: []wire.LineupMember{{Name: "bob", Team: "lab"}}}
	if effects := must(s.Admin.ApplyLineup(t.Context(), byAdmin, in)).Effects; len(effects) != 1 || effects[0].Kind != wire.EffectNoBudget {
		t.Errorf("the effects are %v", effects)
	}
	in.DefaultBudget = "1/day"
	in.Members = append(in.Members, wire.LineupMember{Name: "cy", Team: "lab"})
	must(s.Admin.ApplyLineup(t.Context(), byAdmin, in))
	if got := s.Admin.WithoutBudget(api.DefaultTenant); !slices.Equal(got, []string{"bob"}) {
		t.Errorf("%q have no budget", got)
	}
}

package service

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/replicatest"
)

// offices is a company with API keys and strict budgets, whose two nodes hear of each other only when the test settles them.
type offices struct {
	*company
	a, b  *Service
	admin api.ChangeCall
}

// agreeOnRights does what the loops of real nodes do for strict limits.
func (c *company) agreeOnRights() {
	for range 4 {
		for _, h := range c.Nodes {
			if _, _, err := h.Rights.Prepare(c.Now); err != nil {
				c.T.Fatal(err)
			}
		}
		c.Settle()
	}
}

// newOffices begins with the team red, which has $10 a month.
func newOffices(t *testing.T) *offices {
	o := &offices{company: newCompany(t, 2)}
	for i, h := range o.Nodes {
		p := NewProcess(o.services[i].Options)
		p.Guard.Load(func() { h.Configure(func(r *replica.Options) { r.Setting = p.LearnSetting }) })
		o.services[i] = p.Load(h.ID, h.Replica, nil)
	}
	o.a = o.services[0]
	o.b = o.services[1]
	o.agreeOnRights()
	owner, _ := o.a.Guard.Identify(nil, access.Local, o.Now.Wall)
	key := must(o.a.Admin.CreateAPIKey(t.Context(), owner, wire.NewAPIKey{Role: "admin"}))
	o.admin.Tenant = api.DefaultTenant
	o.admin.By, _ = o.a.Guard.Identify([]byte(key.Key), access.Local, o.Now.Wall)
	o.team(o.a, "red", wire.TeamSettings{Budget: new("10/month")})
	o.Settle()
	return o
}

func (o *offices) team(s *Service, name string, in wire.TeamSettings) {
	o.Pass(time.Millisecond)
	must(s.Admin.PutTeam(o.T.Context(), o.admin, name, in))
}

// add adds ada to a team, and returns the ID of her key.
func (o *offices) add(s *Service, team string) string {
	o.Pass(time.Millisecond)
	return must(s.Admin.PutMember(o.T.Context(), o.admin, team, "ada", wire.MemberSettings{NewKey: true})).Key.ID
}

// onBoth settles the nodes, restarts one, and calls check with each of them.
func (o *offices) onBoth(check func(*Service)) {
	o.Settle()
	o.Nodes[1].Crash()
	o.b = NewProcess(o.b.Options).Load(o.Nodes[1].ID, o.Nodes[1].Replica, nil)
	o.services[1] = o.b
	check(o.a)
	check(o.b)
	o.SameEverywhere()
}

// wantDenial checks that ada is denied, and that her node lists one repair.
func (o *offices) wantDenial(cause, repair string) {
	o.onBoth(func(s *Service) {
		var out bucket.Outcome
		err := s.replica.Buckets.Consume(o.Now, &ratelimit.Request{Tenant: api.DefaultTenant, Agent: "ada"}, &out)
		if d := out.Decision; err != nil || d.Allowed || !strings.Contains(d.Reason, cause) || !strings.HasSuffix(d.Reason, repair) {
			o.T.Errorf("a call gets %+v, %v", d, err)
		}
		if list := s.Admin.BrokenReferences(api.DefaultTenant); len(list) != 1 || list[0].Repair != repair {
			o.T.Errorf("the node lists %+v", list)
		}
	})
}

func (o *offices) wantNoDenial() {
	o.onBoth(func(s *Service) {
		if stop := s.replica.Buckets.Stops.Of(api.DefaultTenant, "ada"); stop != nil {
			o.T.Errorf("ada is denied: %s", stop.Reason)
		}
	})
}

func (o *offices) teamNames(s *Service) (names []string) {
	teams, _, err := s.Admin.ListTeams(o.T.Context(), api.Page{Tenant: api.DefaultTenant, Limit: 10})
	for _, team := range must(teams, err) {
		names = append(names, team.Name)
	}
	return names
}

func TestANewMemberFollowsASimultaneousRename(t *testing.T) {
	o := newOffices(t)
	o.team(o.a, "blue", wire.TeamSettings{RenamedFrom: "red"})
	o.team(o.a, "red", wire.TeamSettings{}) // another team, without a budget
	o.add(o.b, "red")
	o.onBoth(func(s *Service) {
		if blue := must(s.Admin.Team(t.Context(), api.DefaultTenant, "blue")); blue.MemberCount != 1 || blue.Budget != "10/month" {
			t.Errorf("the renamed team is %+v", blue)
		}
		stored, _, err := s.replica.Registers.Get(policy.Key(api.DefaultTenant, "ada").Encode())
		if err != nil || !strings.Contains(string(stored.Value), `"parent":"blue"`) {
			t.Errorf("an earlier release reads %s, %v", stored.Value, err)
		}
	})
}

func TestAMemberOfADeletedTeamIsDeniedUntilItIsMoved(t *testing.T) {
	o := newOffices(t)
	must(o.a.Admin.DeleteTeam(t.Context(), o.admin, "red"))
	o.add(o.b, "red")
	o.wantDenial("the team red, which was deleted", "clawd team move ada TEAM")
	o.team(o.a, "blue", wire.TeamSettings{Budget: new("5/month")})
	must(o.a.Admin.PutMember(t.Context(), o.admin, "blue", "ada", wire.MemberSettings{}))
	o.wantNoDenial()
}

func TestTheRotatedKeyOfALeaverIsDenied(t *testing.T) {
	for _, budget := range []string{"10/month", ""} {
		o := newOffices(t)
		o.team(o.a, "red", wire.TeamSettings{Budget: &budget})
		id := o.add(o.a, "red")
		o.Settle()
		must(o.a.Admin.RemoveMember(t.Context(), o.admin, "red", "ada"))
		fresh := must(o.b.Admin.RotateAPIKey(t.Context(), o.admin.By, id, time.Hour))
		o.wantDenial("has lost its member", "clawd key revoke "+fresh.ID)
		if _, err := o.a.Admin.RevokeAPIKey(t.Context(), o.admin.By, fresh.ID); err != nil {
			t.Fatal(err)
		}
		o.wantNoDenial()
	}
}

func TestAKeyThatLosesBothBudgetsIsDeniedUntilItEnds(t *testing.T) {
	o := newOffices(t)
	must(o.a.Admin.PutMember(t.Context(), o.admin, "red", "ada", wire.MemberSettings{Budget: new("2/month")}))
	key := must(o.a.Admin.CreateAPIKey(t.Context(), o.admin.By, wire.NewAPIKey{Role: "agent", Agents: "ada", ExpiresInSeconds: 60}))
	o.Settle()
	o.team(o.a, "red", wire.TeamSettings{Budget: new("")})
	must(o.b.Admin.PutMember(t.Context(), o.admin, "red", "ada", wire.MemberSettings{Budget: new("")}))
	o.wantDenial("has lost its budget", "clawd key revoke "+key.ID)
	o.Pass(time.Minute)
	o.Nodes[0].Tick(o.Now)
	o.wantNoDenial()
}

func TestSimultaneousChangesOfDifferentFieldsBothApply(t *testing.T) {
	o := newOffices(t)
	o.team(o.a, "red", wire.TeamSettings{Budget: new("2/month")})
	o.team(o.b, "red", wire.TeamSettings{Models: &[]string{"openai/*"}})
	o.team(o.b, "blue", wire.TeamSettings{RenamedFrom: "red"})
	o.team(o.a, "green", wire.TeamSettings{Budget: new("3/month")})
	o.team(o.b, "green", wire.TeamSettings{Models: &[]string{"anthropic/*"}})
	o.onBoth(func(s *Service) {
		if names := o.teamNames(s); !slices.Equal(names, []string{"blue", "green"}) {
			t.Fatalf("the teams are %v", names)
		}
		for name, want := range map[string]string{"blue": "2/month openai/*", "green": "3/month anthropic/*"} {
			team := must(s.Admin.Team(t.Context(), api.DefaultTenant, name))
			if got := team.Budget + " " + strings.Join(team.Models, ","); got != want {
				t.Errorf("%s has %s, expected %s", name, got, want)
			}
		}
	})
}

func TestTwoTeamsThatTakeOneNameBothStay(t *testing.T) {
	o := newOffices(t)
	o.add(o.a, "red")
	o.Settle()
	o.team(o.b, "blue", wire.TeamSettings{})
	o.team(o.a, "blue", wire.TeamSettings{RenamedFrom: "red"})
	o.onBoth(func(s *Service) {
		names := o.teamNames(s)
		if len(names) != 2 || !strings.HasPrefix(names[1], "blue~") {
			t.Fatalf("the teams are %v", names)
		}
		if renamed := must(s.Admin.Team(t.Context(), api.DefaultTenant, names[1])); renamed.MemberCount != 1 || renamed.Budget != "10/month" {
			t.Errorf("the renamed team is %+v", renamed)
		}
	})
}

func TestABudgetThatTwoNodesBeginCountsPastUsageOnce(t *testing.T) {
	o := newOffices(t)
	o.team(o.a, "blue", wire.TeamSettings{})
	o.add(o.a, "blue")
	billed := 0
	for range 2 { // the second time, the budget goes on with its sum
		o.spend(o.a, rating.Event{Agent: "ada"}, 4)
		billed += 4
		o.Settle()
		o.team(o.a, "blue", wire.TeamSettings{Budget: new("10/month")})
		o.team(o.b, "blue", wire.TeamSettings{Budget: new("10/month")})
		o.Settle()
		if used := must(rating.ParseMoney(o.budgetOf(o.b, "blue").Used)); used != rating.Nano(billed)*rating.Unit {
			t.Fatalf("the budget has counted %v of $%d", used, billed)
		}
		must(o.a.Admin.RemoveMember(t.Context(), o.admin, "blue", "ada"))
		o.team(o.a, "blue", wire.TeamSettings{Budget: new("")})
		o.add(o.a, "blue")
	}
}

// Earlier releases write whole policies, and name a parent only by its name.
func TestWhatSimultaneousChangesOfAnEarlierReleaseHaveLeftIsRepaired(t *testing.T) {
	o := newOffices(t)
	rate := `"capacity":5,"refill_rate":1,"interval_seconds":1`
	for _, p := range [][2]string{
		{"green", `{"name":"green","team":true,` + rate + `,"counts_as":"grey"}`},
		{"grey", `{"name":"grey","team":true,"capacity":7,"refill_rate":1,"interval_seconds":1}`},
		{"bob", `{"name":"bob","parent":"grey"}`},
		{"ada", `{"name":"ada","parent":"gone"}`},
		{"plain", `{"name":"plain","parent":"late",` + rate + `}`},
	} {
		must(o.Nodes[0].Registers.Set(o.Now, policy.Key(api.DefaultTenant, p[0]), crdt.Register{Value: []byte(p[1])}))
	}
	o.wantDenial("the team gone", "clawd team move ada TEAM")
	for _, s := range o.services {
		green, _, _ := s.replica.Buckets.Policies().Policy(api.DefaultTenant, "green")
		bob, _, _ := s.replica.Buckets.Policies().Policy(api.DefaultTenant, "bob")
		if names := o.teamNames(s); !slices.Equal(names, []string{"green", "red"}) || green.Capacity != 7 || bob.Parent != "green" {
			t.Errorf("the teams are %v, green is %+v, and bob is in %s", names, green, bob.Parent)
		}
	}
}

func TestTheLaterOfTwoChangesWinsIfTheyAreInvalidTogether(t *testing.T) {
	o := newOffices(t)
	o.team(o.a, "blue", wire.TeamSettings{})
	must(o.a.Admin.PutMember(t.Context(), o.admin, "red", "ada", wire.MemberSettings{Budget: new("2/month")}))
	o.Settle()
	alone, _, _ := o.a.replica.Buckets.Policies().Policy(api.DefaultTenant, "ada")
	alone.Parent = ""
	must(o.a.Admin.PutPolicy(t.Context(), api.DefaultTenant, alone, api.Condition{}))
	o.Pass(time.Millisecond)
	must(o.b.Admin.PutMember(t.Context(), o.admin, "red", "ada", wire.MemberSettings{Budget: new("")}))
	o.onBoth(func(s *Service) {
		if ada, _, _ := s.replica.Buckets.Policies().Policy(api.DefaultTenant, "ada"); ada.Parent != "red" || len(ada.Limits) > 0 {
			t.Errorf("ada is %+v", ada)
		}
	})
}

func TestFirstPricesInTwoCurrenciesAreNotAddedUp(t *testing.T) {
	c := &company{World: replicatest.NewWorld(t, 2, replicatest.PerHour(1_000_000))}
	for i, p := range []rating.Price{{Model: "large", Currency: "EUR"}, {Model: "small", Currency: "JPY"}} {
		c.services = append(c.services, c.serve(c.Nodes[i]))
		p.PerRequest = rating.Unit
		c.Nodes[i].Price(p)
		c.spend(c.services[i], rating.Event{Agent: "ada", Model: p.Model}, 5)
	}
	c.Settle()
	for _, s := range c.services {
		got := must(s.Statements.TenantStatement(t.Context(), api.StatementQuery{Tenant: api.DefaultTenant, GroupBy: "agent"}))
		if got.Currency != "EUR" || got.Total != 5*rating.Unit || !got.Items[0].Incomplete {
			t.Errorf("the statement is %+v", got)
		}
	}
	c.Nodes[1].Price(rating.Price{Model: "small", Currency: "EUR", PerRequest: 2 * rating.Unit, EffectiveFrom: 1})
	c.spend(c.services[1], rating.Event{Agent: "ada", Model: "small"}, 3)
	c.Settle()
	c.expect(api.StatementQuery{GroupBy: "agent"}, map[string]int64{"ada": 11})
}

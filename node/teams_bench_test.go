package node

import (
	"context"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/storage"
)

var companyTeams = flag.Int("company-teams", 2, "number of teams in BenchmarkCompany; each has 25 members")

const (
	teamMembers = 25
	// companyModels is the number of models that each member calls on each working day, for a dollar each.
	companyModels = 2
)

// BenchmarkCompany measures what `clawd team` and `clawd usage` ask of a node, over HTTP, for a company with a year of usage. Beside
// the time of a repeated request, it reports its CPU time, and both times of the first request after a start.
func BenchmarkCompany(b *testing.B) {
	o := Options{Name: "a", DataDir: b.TempDir(), HTTPAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0"}
	teams, today := *companyTeams, rating.DayOf(time.Now().UnixMilli())
	withNode(b, o, func(n *Node, _ *client.Client) { foundCompany(b, n, teams, today) })

	// perMember is what a member has spent in the month of a day.
	perMember := func(inMonth uint32) (spent wire.Money) {
		for day := rating.MonthStart(inMonth); day <= today && rating.MonthStart(day) == rating.MonthStart(inMonth); day++ {
			if isWorkingDay(day) {
				spent += companyModels * rating.Unit
			}
		}
		return spent
	}
	type request struct {
		name    string
		members int    // whose usage the total has
		day     uint32 // in the month of the total
		total   func(*client.Client) (wire.Money, error)
	}
	statement := func(name string, last uint32, members int, options client.StatementOptions) request {
		options.To = time.UnixMilli(rating.DayStart(last)).UTC()
		return request{name, members, last, func(c *client.Client) (wire.Money, error) {
			s, err := c.Usage.OfTenant(b.Context(), options)
			return s.Total, err
		}}
	}
	everybody, lastMonth := teams*teamMembers, rating.MonthStart(today)-1
	for _, r := range []request{
		{"team-show", teamMembers, today, func(c *client.Client) (wire.Money, error) {
			team, err := c.Teams.Get(b.Context(), "team-0")
			return team.Spent, err
		}},
		{"team-list", teamMembers, today, func(c *client.Client) (wire.Money, error) {
			list, err := c.Teams.List(b.Context(), client.ListOptions{Limit: 1000})
			if err != nil {
				return 0, err
			}
			return list.Teams[0].Spent, nil
		}},
		statement("last-month-of-a-team", lastMonth, teamMembers, client.StatementOptions{Team: "team-0", GroupBy: "agent,provider"}),
		statement("this-month", today, everybody, client.StatementOptions{GroupBy: "team,provider"}),
		statement("last-month", lastMonth, everybody, client.StatementOptions{GroupBy: "team,provider"}),
		statement("old-month", rating.MonthStart(today-300)-1, everybody, client.StatementOptions{GroupBy: "team,provider"}),
	} {
		b.Run(r.name, func(b *testing.B) {
			withNode(b, o, func(_ *Node, c *client.Client) {
				ask := func() (wall, cpu time.Duration) {
					began, used := time.Now(), processTime(b)
					if got, err := r.total(c); err != nil || got != wire.Money(r.members)*perMember(r.day) {
						b.Fatalf("the total is %v, want %d times %v: %v", got, r.members, perMember(r.day), err)
					}
					return time.Since(began), processTime(b) - used
				}
				firstWall, firstCPU := ask()
				var repeated time.Duration
				for b.Loop() {
					_, cpu := ask()
					repeated += cpu
				}
				b.ReportMetric(repeated.Seconds()*1000/float64(b.N), "cpu-ms/op")
				b.ReportMetric(firstWall.Seconds()*1000, "first-ms")
				b.ReportMetric(firstCPU.Seconds()*1000, "first-cpu-ms")
			})
		})
	}
}

// BenchmarkLineup measures the import of people with budgets and keys into an empty node, over HTTP. Its ratio is 10 if that is linear.
func BenchmarkLineup(b *testing.B) {
	var small, large time.Duration
	for b.Loop() {
		small += importPeople(b, 500)
		large += importPeople(b, 5000)
	}
	b.ReportMetric(large.Seconds()*1000/float64(b.N), "cpu-ms/5000")
	b.ReportMetric(float64(large)/float64(small), "5000/500")
}

// importPeople returns the CPU time of one import.
func importPeople(b *testing.B, people int) (cpu time.Duration) {
	in := client.Lineup{Add: true, Keys: wire.KeysForAdded}
	for i := range people {
		team := fmt.Sprint("team-", i/teamMembers)
		if i%teamMembers == 0 {
			in.Teams = append(in.Teams, client.LineupTeam{Name: team, Budget: new("5000/month")})
		}
		in.Members = append(in.Members, client.LineupMember{Name: fmt.Sprint("member-", i), Team: team, Budget: new("250/month")})
	}
	o := Options{Name: "a", DataDir: b.TempDir(), HTTPAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0"}
	withNode(b, o, func(n *Node, _ *client.Client) {
		owner, _ := n.guard.Identify(nil, access.Local, n.now().Wall)
		admin, err := n.service.Admin.CreateAPIKey(b.Context(), owner, wire.NewAPIKey{Role: "admin"})
		if err != nil {
			b.Fatal(err)
		}
		c, err := client.New("http://"+n.HTTPAddr(), client.Options{Timeout: patience, APIKey: admin.Key})
		if err != nil {
			b.Fatal(err)
		}
		used := processTime(b)
		done, err := c.Teams.ApplyLineup(b.Context(), in, client.TeamOptions{})
		if err != nil || len(done.Keys) != people {
			b.Fatalf("%d keys: %v", len(done.Keys), err)
		}
		cpu = processTime(b) - used
	})
	return cpu
}

// withNode calls fn with a node that has just started.
func withNode(b *testing.B, o Options, fn func(*Node, *client.Client)) {
	b.Helper()
	n, err := Open(b.Context(), o)
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = n.Close(context.Background()) }()
	<-n.Ready()
	c, err := client.New("http://"+n.HTTPAddr(), client.Options{Timeout: patience})
	if err != nil {
		b.Fatal(err)
	}
	fn(n, c)
}

func isWorkingDay(day uint32) bool {
	weekday := time.UnixMilli(rating.DayStart(day)).UTC().Weekday()
	return weekday != time.Saturday && weekday != time.Sunday
}

// foundCompany creates teams and members with budgets, and writes their usage into the store, which is much faster than events. Then
// one member of each team but the first moves.
func foundCompany(b *testing.B, n *Node, teams int, today uint32) {
	b.Helper()
	change := func(policies []wire.Policy) {
		if _, err := n.service.Admin.Change(b.Context(), api.ChangeCall{Tenant: api.DefaultTenant}, wire.Change{Put: policies}); err != nil {
			b.Fatal(err)
		}
	}
	withBudget := func(p wire.Policy, dollars int64) wire.Policy {
		budget := ratelimit.LimitSpec{Name: "month", Unit: ratelimit.Money, Capacity: ratelimit.WholeQuantity(dollars)}
		budget.Window = &ratelimit.Window{Unit: ratelimit.Monthly}
		p.Limits = []ratelimit.LimitSpec{budget}
		return p
	}
	var policies, moved []wire.Policy
	for team := range teams {
		policies = append(policies, withBudget(wire.Policy{Name: fmt.Sprint("team-", team), Team: true}, 5000))
	}
	for i := range teams * teamMembers {
		member := withBudget(wire.Policy{Name: fmt.Sprintf("member-%05d", i), Parent: fmt.Sprint("team-", i%teams)}, 250)
		policies = append(policies, member)
		if i > 0 && i < teams-1 {
			member.Parent = fmt.Sprint("team-", i+1)
			moved = append(moved, member)
		}
	}
	change(policies)
	price := rating.Price{Model: "*", Currency: "USD", InputPerMillion: 500 * rating.Unit, OutputPerMillion: 5000 * rating.Unit, EffectiveFrom: 1}
	if _, _, err := n.service.PutPrice(b.Context(), api.DefaultTenant, price); err != nil {
		b.Fatal(err)
	}
	models := [companyModels]string{"claude-sonnet-4-5", "gpt-5"}
	for _, member := range policies[teams:] {
		batch := storage.NewBatch()
		for day := today - 364; day <= today; day++ {
			if !isWorkingDay(day) {
				continue
			}
			for _, model := range models {
				putUsage(batch, crdt.UsageKey{Tenant: api.DefaultTenant, Agent: member.Name, Day: day, Model: model, Price: price.Model, From: 1})
			}
		}
		if err := n.store.Commit(batch, false); err != nil {
			b.Fatal(err)
		}
	}
	change(moved)
}

// putUsage adds the rows of three requests with 1,000 tokens of input and 100 of output.
func putUsage(batch *storage.Batch, key crdt.UsageKey) {
	for _, sum := range (rating.Usage{InputTokens: 1000, OutputTokens: 100, Requests: 3}).Quantities() {
		key.Meter++
		if sum > 0 {
			batch.PutCell(crdt.KindUsage, key.Encode(), &storage.Cell{Total: crdt.Total{}.Add(crdt.Delta{Consumed: sum})})
		}
	}
}

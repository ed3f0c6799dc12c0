package service

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// twoPeople puts ada into red, and bob into the new team blue.
func twoPeople() wire.Lineup {
	return wire.Lineup{
		Add: true, Keys: wire.KeysForAdded, Teams: []wire.LineupTeam{{Name: "red"}, {Name: "blue", Budget: new("20/month@Asia/Tokyo")}},
		Members: []wire.LineupMember{{Name: "ada", Team: "red", Budget: new("5/day"), Models: &[]string{}}, {Name: "bob", Team: "blue"}},
	}
}

// apply applies a lineup, and compares its edits with those of its dry run and with the wanted ones.
func (o *offices) apply(in wire.Lineup, want ...string) []wire.APIKey {
	o.T.Helper()
	dry := o.admin
	dry.DryRun = true
	planned := must(o.a.Admin.ApplyLineup(o.T.Context(), dry, in))
	done := must(o.a.Admin.ApplyLineup(o.T.Context(), o.admin, in))
	if fmt.Sprint(done.Edits) != fmt.Sprint(want) || !slices.Equal(planned.Edits, done.Edits) || len(planned.Keys) > 0 {
		o.T.Fatalf("the edits are %q after the preview %q, want %q", done.Edits, planned.Edits, want)
	}
	o.Settle()
	return done.Keys
}

// expectLive checks on both nodes which of some keys are valid.
func (o *offices) expectLive(keys []wire.APIKey, want ...bool) {
	o.T.Helper()
	for _, s := range o.services {
		var got []bool
		for _, key := range keys {
			_, verdict := s.Guard.Identify([]byte(key.Key), access.Remote, o.Now.Wall)
			got = append(got, verdict == access.Admitted)
		}
		if !slices.Equal(got, want) {
			o.T.Fatalf("the keys are live: %v, want %v", got, want)
		}
	}
}

func TestALineupChangesOnlyWhatDiffers(t *testing.T) {
	o := newOffices(t)
	must(o.a.Admin.PutMember(t.Context(), o.admin, "red", "ci-*", wire.MemberSettings{}))
	in := twoPeople()
	keys := o.apply(in, "created blue: limit $20.00 per month in Asia/Tokyo", "added ada: team red; limit $5.00 per day", "added bob: team blue")
	before := o.a.replica.Buckets.Policies()
	if again := o.apply(in); len(again) > 0 || o.a.replica.Buckets.Policies() != before {
		t.Fatal("the same lineup has written something")
	}
	o.expectLive(keys, true, true)

	keys = append(keys, o.apply(wire.Lineup{Members: []wire.LineupMember{{Name: "ada"}}, Keys: wire.KeysReplace})...)
	o.expectLive(keys, false, true, true)

	in.Teams[1].Budget = new("30/month")
	in.Members = []wire.LineupMember{{Name: "ada", Team: "blue"}}
	o.apply(in, "changed blue: limit from $20.00 per month in Asia/Tokyo to $30.00 per month in Asia/Tokyo", "moved ada: team from red to blue")
	in.Prune = true
	o.apply(in, "suspended bob: team blue; removed in 7 days")
	o.apply(in)
	o.apply(wire.Lineup{Remove: []string{"bob"}}, "removed bob: team blue")
	o.expectLive(keys, false, false, true)
}

func TestARefusedLineupChangesNothing(t *testing.T) {
	o := newOffices(t)
	o.add(o.a, "red")
	o.a.Admin.MaxTenantKeys = 4
	before := o.a.replica.Buckets.Policies()
	third := func(m wire.LineupMember) func(*wire.Lineup) {
		return func(in *wire.Lineup) { in.Members = append(in.Members, m) }
	}
	for want, spoil := range map[string]func(*wire.Lineup){
		`members[2] "Ada" differs from the member "ada"`: third(wire.LineupMember{Name: "Ada", Team: "red"}),
		`members[2] "BOB" differs from the member "bob"`: third(wire.LineupMember{Name: "BOB", Team: "red"}),
		`members[2] "bob" is given twice`:                third(wire.LineupMember{Name: "bob", Team: "red"}),
		`members[2] "blue" is the name of a team`:        third(wire.LineupMember{Name: "blue", Team: "red"}),
		`members[2] there is no team "green"`:            third(wire.LineupMember{Name: "cy", Team: "green"}),
		`members[2] a new member needs a team`:           third(wire.LineupMember{Name: "cy"}),
		`members[2] budget has "5"`:                      third(wire.LineupMember{Name: "cy", Team: "red", Budget: new("5")}),
		`members[2] allowed_models`:                      third(wire.LineupMember{Name: "cy", Team: "red", Models: &[]string{"!"}}),
		`more than 4 live`:                               third(wire.LineupMember{Name: "cy", Team: "red"}),
		`members[1] there is no member "bob"`:            func(in *wire.Lineup) { in.Add = false },
		`teams[0] "Red" differs from the team "red"`:     func(in *wire.Lineup) { in.Teams[0].Name = "Red" },
		`remove[0] "ada" is given twice`:                 func(in *wire.Lineup) { in.Remove = []string{"ada"} },
		`is EUR, but the prices are in USD`:              func(in *wire.Lineup) { in.Currency = "EUR" },
		`would lose its budget`: func(in *wire.Lineup) {
			in.Teams[0].Budget = new("")
			in.Members[0].Budget = nil
		},
	} {
		in := twoPeople()
		in.Keys = wire.KeysReplace
		spoil(&in)
		if _, err := o.a.Admin.ApplyLineup(t.Context(), o.admin, in); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
		keys := o.a.Guard.Keys()
		isRevoked := func(k access.Key) bool { return !k.Live(o.a.Now().Wall) }
		if o.a.replica.Buckets.Policies() != before || len(keys) != 2 || slices.ContainsFunc(keys, isRevoked) {
			t.Fatalf("%s: something has changed", want)
		}
	}
}

func TestALineupGivesNoKeysToARoleThatMayCreateNone(t *testing.T) {
	o := newOffices(t)
	operator := o.admin
	key := must(o.a.Admin.CreateAPIKey(t.Context(), o.admin.By, wire.NewAPIKey{Role: "operator"}))
	operator.By, _ = o.a.Guard.Identify([]byte(key.Key), access.Local, o.Now.Wall)
	if _, err := o.a.Admin.ApplyLineup(t.Context(), operator, twoPeople()); !errors.Is(err, api.ErrForbidden) {
		t.Fatal(err)
	}
}

// A peer that compiled all policies for each one that arrives would stand still for minutes after an import.
func TestAPeerAppliesALargeLineupInFewSteps(t *testing.T) {
	const people = 200
	o := newOffices(t)
	adding, removing := wire.Lineup{Add: true, Keys: wire.KeysForAdded}, wire.Lineup{}
	for i := range people {
		adding.Members = append(adding.Members, wire.LineupMember{Name: fmt.Sprint("p", i), Team: "red"})
		removing.Remove = append(removing.Remove, fmt.Sprint("p", i))
	}
	var keys []wire.APIKey
	for _, in := range []wire.Lineup{adding, removing} {
		before := o.b.replica.Buckets.Policies()
		keys = append(keys, must(o.a.Admin.ApplyLineup(t.Context(), o.admin, in)).Keys...)
		o.Settle()
		o.expectLive(keys, slices.Repeat([]bool{in.Add}, people)...)
		after := o.b.replica.Buckets.Policies()
		if steps, members := after.Gen-before.Gen, len(after.Policies(o.admin.Tenant))-1; steps > people/4 || members != len(in.Members) || after.HasBreaks() {
			t.Errorf("the peer has %d members after %d steps, and the breaks %v", members, steps, after.Breaks(o.admin.Tenant))
		}
	}
}

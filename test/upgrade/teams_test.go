//go:build upgrade

package upgrade

import (
	"context"
	"maps"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/cluster"
)

// A release bills the usage of agents whose policies have parents. This version has the same statements, gives that usage to the teams
// that the agents have at the upgrade, and keeps it there.
func TestUsageOfEachReleaseStaysWithItsTeams(t *testing.T) {
	forReleasesSince(t, 1, usageStaysWithItsTeams)
}

func usageStaysWithItsTeams(t *testing.T, release release) {
	before, now := binaries(t, release)
	f, ctx := cluster.New(now, t.TempDir()), within(t)
	t.Cleanup(func() { end(t, f) })
	n, err := f.Add("a")
	must(t, err)
	n.SetBinary(before)
	must(t, n.Start(ctx))
	const rate = `"capacity":1000000,"refill_rate":1000000,"interval_seconds":1`
	for _, policy := range []string{
		`"name":"red"`, `"name":"blue"`, `"name":"bots","match":"bot-*","parent":"red"`, `"name":"bot-0","parent":"blue"`,
	} {
		must(t, failure(n.Client.Policies.Put(ctx, fromJSON[client.Policy](t, "{"+policy+","+rate+"}"))))
	}
	billUsage(t, n, 276)
	statements, byAgent := sameStatements(t, n, n), amountsBy(ctx, t, n, "agent")
	red, blue := byAgent["bot-1"]+byAgent["bot-2"], byAgent["bot-0"]
	if red == 0 || blue == 0 {
		t.Fatalf("the release has billed %v", byAgent)
	}
	expect := func(when string, byTeam map[string]client.Money) {
		t.Helper()
		if got := sameStatements(t, n, n); got != statements {
			t.Errorf("%s:\n%s\nbefore:\n%s", when, got, statements)
		}
		for dimension, want := range map[string]map[string]client.Money{"agent": byAgent, "team": byTeam, "parent": byTeam} {
			if got := amountsBy(ctx, t, n, dimension); !maps.Equal(got, want) {
				t.Errorf("%s, the amounts by %s are %v, want %v", when, dimension, got, want)
			}
		}
	}

	must(t, n.Stop())
	n.SetBinary(now)
	must(t, n.Start(ctx))
	expect("after the upgrade", map[string]client.Money{"red": red, "blue": blue})

	teams := n.Client.Teams
	must(t, failure(teams.PutMember(ctx, "red", "bot-0", client.MemberSettings{}, client.TeamOptions{})))
	must(t, failure(teams.RemoveMember(ctx, "red", "bots", client.TeamOptions{})))
	must(t, failure(teams.Put(ctx, "green", client.TeamSettings{RenamedFrom: "red"}, client.TeamOptions{})))
	expect("after a move, a removal and a new name", map[string]client.Money{"green": red, "blue": blue})
}

// amountsBy returns the amounts of the last days by one dimension.
func amountsBy(ctx context.Context, t *testing.T, n *cluster.Node, dimension string) map[string]client.Money {
	t.Helper()
	s, err := n.Client.Usage.OfTenant(ctx, client.StatementOptions{From: time.Now().AddDate(0, 0, -3), GroupBy: dimension})
	must(t, err)
	amounts := make(map[string]client.Money)
	for i := range s.Items {
		if item := &s.Items[i]; item.Amount != nil {
			amounts[item.Dimension(dimension)] = *item.Amount
		}
	}
	return amounts
}

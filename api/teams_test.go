package api_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

var someTeam = wire.Team{Spender: wire.Spender{Name: "research", Budget: "1500/month", Budgets: []wire.Budget{someBudget}}, MemberCount: 1}

func (d *double) ListTeams(context.Context, api.Page) ([]wire.Team, bool, error) {
	return []wire.Team{someTeam}, false, nil
}

func (d *double) TeamLedBy(*access.Caller) (string, error) { return someTeam.Name, nil }

func (d *double) WithoutBudget(string) []string { return nil }

func (d *double) BrokenReferences(string) []wire.BrokenReference { return nil }

func (d *double) Team(_ context.Context, _, name string) (wire.Team, error) {
	if name != someTeam.Name {
		return wire.Team{}, fmt.Errorf("team %q: %w", name, api.ErrNotFound)
	}
	team := someTeam
	team.Members = []wire.TeamMember{{Spender: wire.Spender{Name: "ada", Budgets: []wire.Budget{}}, Kind: wire.MemberAgent, Keys: 1}}
	return team, nil
}

// echoed has one effect that repeats what the backend was asked.
func echoed(c api.ChangeCall, owner string) (wire.Changed, error) {
	effect := wire.Effect{Kind: wire.EffectLimitEnds, Owner: owner, Text: fmt.Sprint("dry run: ", c.DryRun), Amount: new(wire.Money), Lifts: true}
	return wire.Changed{Effects: []wire.Effect{effect}}, nil
}

func (d *double) PutTeam(_ context.Context, c api.ChangeCall, team string, _ wire.TeamSettings) (wire.Changed, error) {
	return echoed(c, team)
}

func (d *double) DeleteTeam(_ context.Context, c api.ChangeCall, team string) (wire.Changed, error) {
	return echoed(c, team)
}

func (d *double) PutMember(_ context.Context, c api.ChangeCall, _, member string, _ wire.MemberSettings) (wire.Changed, error) {
	return echoed(c, member)
}

func (d *double) RemoveMember(_ context.Context, c api.ChangeCall, _, member string) (wire.Changed, error) {
	return echoed(c, member)
}

func (d *double) ApplyLineup(_ context.Context, c api.ChangeCall, _ wire.Lineup) (wire.Changed, error) {
	return echoed(c, "all")
}

func (d *double) Change(_ context.Context, c api.ChangeCall, _ wire.Change) (wire.Changed, error) {
	return echoed(c, "any")
}

func (d *double) ResetOwnLimits(ctx context.Context, tenant, agent string) error {
	return d.ResetAgent(ctx, tenant, agent)
}

func TestTeams(t *testing.T) {
	const bad, done = `{"type":"about:blank","title":"Bad Request","status":400,"detail":`, `{"effects":[{"kind":"limit_ends","owner":`
	newBench(t, api.Options{}).run([]exchange{
		{"GET /v1/teams", "", nil, 200, `{"teams":[{"name":"research","budget":"1500/month",…`},
		{"GET /v1/teams/research", "", nil, 200, `{"name":"research",…`},
		{"GET /v1/teams/other", "", nil, 404, `{"type":"about:blank","title":"Not Found",…`},
		{"PUT /v1/teams/research?dry_run=true", `{"budget":"5/day"}`, nil, 200, done + `"research","text":"dry run: true",…`},
		{"PUT /v1/teams/research", `{"budgets":"5/day"}`, nil, 400, bad + `"budgets is not a known…`},
		{"DELETE /v1/teams/research", "", nil, 200, done + `"research","text":"dry run: false",…`},
		{"PUT /v1/teams/research/members/ada", `{"new_key":true}`, nil, 200, done + `"ada","text":"dry run: false",…`},
		{"DELETE /v1/teams/research/members/ada?dry_run=true", "", nil, 200, done + `"ada","text":"dry run: true",…`},
		{"POST /v1/lineup?dry_run=true", `{"members":[{"name":"ada"}]}`, nil, 200, done + `"all","text":"dry run: true",…`},
		{"POST /v1/lineup", `{"members":[{"name":"ada"},{"name":""}]}`, nil, 400, bad + `"members[1].name is empty",…`},
		{"POST /v1/lineup", `{"prune":true}`, nil, 400, bad + `"prune would remove everybody…`},
		{"POST /v1/lineup", `{"keys":"new"}`, nil, 400, bad + `"keys must be…`},
		{"POST /v1/effects", `{"delete":["a"]}`, nil, 200, done + `"any","text":"dry run: true",…`},
		{"POST /v1/changes", `{"put":[{"name":"a","team":true}],"rename":{"b":"c"}}`, nil, 200, done + `"any","text":"dry run: false",…`},
		{"POST /v1/changes", `{"put":[{"name":"a","limits":[{"name":"m","unit":"money"}]}]}`, nil, 400, bad + `"put[0].limits[0].capacity is missing",…`},
		{"POST /v1/changes", `{"put":[{"name":"a","team":true,"allowed_models":[]}]}`, nil, 400, bad + `"put[0].allowed_models is empty…`},
		{"POST /v1/changes", `{"delete":["a"],"reset":{"owner":"a"}}`, nil, 400, bad + `"reset does not go with…`},
		{"POST /v1/effects", `{"prices":[{"model":"m","currency":"USD","per_request":"1"}]}`, nil, 200, done + `"any","text":"dry run: true",…`},
		{"POST /v1/effects", `{"prices":[{"model":"m"}]}`, nil, 400, bad + `"prices[0].currency must be…`},
		{"POST /v1/effects", `{"delete":["a"],"corrected_prices":[{"model":"m"}]}`, nil, 400, bad + `"prices do not go with…`},
		{"POST /v1/changes", `{"prices":[{"model":"m","currency":"USD"}]}`, nil, 400, bad + `"prices are only for POST /v1/effects…`},
	})
}

package client

import (
	"context"
	"iter"
	"net/http"
	"net/url"

	"github.com/openclaw/clawd/api/wire"
)

// The types of package wire, under the names that callers use.
type (
	Team           = wire.Team
	TeamList       = wire.TeamList
	TeamMember     = wire.TeamMember
	TeamSettings   = wire.TeamSettings
	MemberSettings = wire.MemberSettings
	Change         = wire.Change
	Changed        = wire.Changed
	Effect         = wire.Effect
	Reset          = wire.Reset
	Lineup         = wire.Lineup
	LineupTeam     = wire.LineupTeam
	LineupMember   = wire.LineupMember

	BrokenReference = wire.BrokenReference
)

// Teams manages teams and their members. Both are policies, so Policies shows them, too.
type Teams struct{ t *transport }

// TeamOptions modify a change of a team or a member.
type TeamOptions struct {
	// DryRun returns the effects and the errors of the change, and changes nothing.
	DryRun bool
	// IfAbsent fails if the team or the member exists, and IfPresent fails if it does not.
	IfAbsent, IfPresent bool
}

func (t *Teams) change(ctx context.Context, method, path string, in any, o TeamOptions) (Changed, error) {
	c := call{method: method, path: path}
	if o.DryRun {
		c.query = url.Values{"dry_run": {"true"}}
	}
	if o.IfAbsent {
		c.header = withHeader(c.header, "If-None-Match", "*")
	}
	if o.IfPresent {
		c.header = withHeader(c.header, "If-Match", "*")
	}
	var out Changed
	return out, t.t.json(ctx, c, in, &out)
}

// Get returns a team with its members and their spending in this month, or ErrNotFound.
func (t *Teams) Get(ctx context.Context, name string) (Team, error) {
	var out Team
	return out, t.t.json(ctx, call{method: http.MethodGet, path: teamPath(name)}, nil, &out)
}

// List returns one page of teams, without their members.
func (t *Teams) List(ctx context.Context, o ListOptions) (TeamList, error) {
	var out TeamList
	return out, t.t.json(ctx, call{method: http.MethodGet, path: "/v1/teams", query: o.query()}, nil, &out)
}

// All iterates over all teams. It ends after the first error.
func (t *Teams) All(ctx context.Context) iter.Seq2[Team, error] {
	return allPages(func(after string) ([]Team, string, error) {
		l, err := t.List(ctx, ListOptions{After: after, Limit: 1000})
		return l.Teams, l.Next, err
	})
}

// Put creates, changes or renames a team.
func (t *Teams) Put(ctx context.Context, name string, in TeamSettings, o TeamOptions) (Changed, error) {
	return t.change(ctx, http.MethodPut, teamPath(name), in, o)
}

// Delete deletes a team that has no members. Its past usage stays in statements.
func (t *Teams) Delete(ctx context.Context, name string, o TeamOptions) (Changed, error) {
	return t.change(ctx, http.MethodDelete, teamPath(name), nil, o)
}

// PutMember adds a member to a team, moves it there from another team, or changes it.
func (t *Teams) PutMember(ctx context.Context, team, member string, in MemberSettings, o TeamOptions) (Changed, error) {
	return t.change(ctx, http.MethodPut, teamPath(team)+"/members/"+segment(member), in, o)
}

// RemoveMember revokes the keys of a member, and deletes its policy. Its past usage stays with its teams.
func (t *Teams) RemoveMember(ctx context.Context, team, member string, o TeamOptions) (Changed, error) {
	return t.change(ctx, http.MethodDelete, teamPath(team)+"/members/"+segment(member), nil, o)
}

// ApplyLineup changes many members as a whole. Of the options, only DryRun applies.
func (t *Teams) ApplyLineup(ctx context.Context, in Lineup, o TeamOptions) (Changed, error) {
	return t.change(ctx, http.MethodPost, "/v1/lineup", in, o)
}

func teamPath(name string) string { return "/v1/teams/" + segment(name) }

// Change changes several policies as a whole, or resets the budgets of one owner.
func (p *Policies) Change(ctx context.Context, in Change) (Changed, error) {
	var out Changed
	return out, p.t.json(ctx, call{method: http.MethodPost, path: "/v1/changes"}, in, &out)
}

// Effects returns what Change would return, and changes nothing.
func (p *Policies) Effects(ctx context.Context, in Change) (Changed, error) {
	var out Changed
	return out, p.t.json(ctx, call{method: http.MethodPost, path: "/v1/effects"}, in, &out)
}

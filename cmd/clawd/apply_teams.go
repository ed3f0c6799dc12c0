package main

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/format/document"
)

// filedTeam is a team in a file of apply.
type filedTeam struct {
	Name        string        `json:"name"`
	RenamedFrom string        `json:"renamed_from"`
	Parent      string        `json:"parent"`
	Budget      string        `json:"budget"`
	Models      []string      `json:"models"`
	Members     []filedMember `json:"members"`
}

// filedMember is a member of such a team. A file may give just its name.
type filedMember struct {
	Name   string   `json:"name"`
	Budget string   `json:"budget"`
	Models []string `json:"models"`
}

// addTeams adds a file that consists of a list of teams.
func (d *desired) addTeams(f *document.File) error {
	for _, item := range f.Elements(listTeams) {
		var members []document.Value
		if list := item.Member("members"); list != nil && list.Kind == document.List {
			members = list.Items
		}
		for i, m := range members {
			if m.Kind == document.Scalar {
				members[i] = document.Value{Kind: document.Map, Line: m.Line, Items: []document.Value{textField("name"), m}}
			}
		}
		var team filedTeam
		if err := f.Decode(item, &team); err != nil {
			return err
		}
		for i, p := range team.entries() {
			at := item
			if i > 0 {
				at = &members[i-1]
			}
			policy, err := p.over(client.Policy{})
			if err = cmp.Or(err, validPolicy(&policy)); err != nil {
				return located(f, at, err)
			}
			if err := d.place(listPolicies, f, at); err != nil {
				return err
			}
		}
		d.teams = append(d.teams, team)
	}
	return nil
}

// teamEntry is what a file says about the policy of a team or a member.
type teamEntry struct {
	filedMember
	parent string
	team   bool
}

// entries returns the team, and then its members.
func (t *filedTeam) entries() []teamEntry {
	list := []teamEntry{{filedMember{t.Name, t.Budget, t.Models}, t.Parent, true}}
	for _, m := range t.Members {
		list = append(list, teamEntry{m, t.Name, false})
	}
	return list
}

// over returns a policy with the settings of the entry. Its other settings, such as limits that refill, stay.
func (e teamEntry) over(p client.Policy) (client.Policy, error) {
	if p.Name == "" && !e.team && strings.ContainsAny(e.Name, "*?") {
		p.Match = e.Name
	}
	p.Name = e.Name
	p.Parent = e.parent
	p.Team = e.team
	p.AllowedModels = e.Models
	p.Limits = slices.Clone(p.Limits)
	for i := range p.Limits { // a file states all of a budget, so one without a time zone is in UTC
		if l := &p.Limits[i]; l.Window != nil && (&client.Policy{Limits: p.Limits[i : i+1]}).BudgetText() != "" {
			l.Window = new(*l.Window)
			l.Window.Zone = ""
		}
	}
	err := p.SetBudgets(e.Budget)
	return p, err
}

// planTeams returns the changes to the policies of teams and members, and to those in the list of policies.
func planTeams(ctx context.Context, cl *client.Client, d *desired, prune bool) (changes []change, err error) {
	r := policyResource(cl)
	stored, err := r.byName(cl.Policies.All(ctx))
	if err != nil {
		return nil, err
	}
	for _, team := range d.teams {
		_, exists := stored[team.Name]
		if _, old := stored[team.RenamedFrom]; old && !exists {
			renameStored(stored, team.RenamedFrom, team.Name)
			changes = append(changes, change{
				kind: kindTeamName, name: team.Name, before: formerName{team.RenamedFrom}, after: formerName{team.Name}, early: true,
			})
		}
	}
	wanted := slices.Clone(d.policies)
	for i := range d.teams {
		for _, e := range d.teams[i].entries() {
			p, err := e.over(stored[e.Name])
			if err != nil {
				return nil, err
			}
			wanted = append(wanted, p)
		}
	}
	listed := policiesByName(nil, wanted)
	kept := maps.Clone(stored)
	maps.DeleteFunc(kept, func(_ string, p client.Policy) bool {
		return prune && (d.lists[listPolicies] || p.Team || stored[p.Parent].Team || listed[p.Parent].Team)
	})
	more, err := planStoredPolicies(r, stored, kept, wanted)
	return append(changes, more...), err
}

// kindTeamName is the kind of a change that renames a team. Its values are of type formerName.
const kindTeamName = "team"

type formerName struct {
	Name string `json:"team"`
}

// renameStored changes the stored policies as the node will when it renames one.
func renameStored(stored map[string]client.Policy, from, to string) {
	stored[to] = stored[from]
	delete(stored, from)
	for name, p := range stored {
		p.Name = name
		if p.Parent == from {
			p.Parent = to
		}
		stored[name] = p
	}
}

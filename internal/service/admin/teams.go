package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/internal/format/glob"
	"github.com/openclaw/clawd/internal/format/shell"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// A team is a policy that is a parent or is marked as a team. A member is a policy with a parent, and its keys are those whose scope is
// just its name. This file only translates between those terms and policies.

// ListTeams implements api.Teams.
func (s *Admin) ListTeams(ctx context.Context, page api.Page) (teams []wire.Team, more bool, err error) {
	set, sp := s.replica.Buckets.Policies(), s.spendingOf(page.Tenant)
	policies := set.Policies(page.Tenant)
	isListed := func(p ratelimit.Policy) bool {
		return p.Name > page.After && strings.HasPrefix(p.Name, page.Prefix) && sp.Table.IsParent(p.Name)
	}
	if !slices.ContainsFunc(policies, isListed) {
		return nil, false, nil
	}
	end, err := s.statements.TakeTurn(ctx, page.Tenant)
	if err != nil {
		return nil, false, err
	}
	defer end()
	members := make(map[string]int)
	for i := range policies {
		members[policies[i].Parent]++
	}
	for i := range policies {
		p := &policies[i]
		if !isListed(*p) {
			continue
		}
		if len(teams) == page.Limit {
			more = true
			break
		}
		team, err := sp.team(p)
		if err != nil {
			return nil, false, err
		}
		team.MemberCount = members[p.Name]
		teams = append(teams, team)
	}
	err = s.statements.EachLineOfMonth(ctx, page.Tenant, "", func(_ string, r *rating.Rated, stint *policy.Stint) {
		for _, name := range stint.Teams {
			if at, found := slices.BinarySearchFunc(teams, name, func(t wire.Team, name string) int { return strings.Compare(t.Name, name) }); found {
				addSpent(&teams[at].Spender, r)
			}
		}
	})
	return teams, more, translate.Error(err)
}

// listedBreaks bounds the answer of BrokenReferences.
const listedBreaks = 100

// BrokenReferences implements api.Teams.
func (s *Admin) BrokenReferences(tenant string) (list []wire.BrokenReference) {
	breaks := s.replica.Buckets.Policies().Breaks(tenant)
	for _, b := range breaks[:min(len(breaks), listedBreaks)] {
		list = append(list, wire.BrokenReference{Name: b.Name, Key: b.Key, Cause: b.Cause, Repair: b.Command})
	}
	return list
}

// Team implements api.Teams.
func (s *Admin) Team(ctx context.Context, tenant, name string) (wire.Team, error) {
	end, err := s.statements.TakeTurn(ctx, tenant)
	if err != nil {
		return wire.Team{}, err
	}
	defer end()
	set, sp := s.replica.Buckets.Policies(), s.spendingOf(tenant)
	p, err := teamPolicy(set, tenant, name)
	if err != nil {
		return wire.Team{}, err
	}
	team, err := sp.team(&p)
	if err != nil {
		return wire.Team{}, err
	}
	members, keys := make(map[string]*wire.TeamMember), s.liveKeys(tenant)
	for _, child := range set.Policies(tenant) {
		if child.Parent != name {
			continue
		}
		if members[child.Name], err = sp.member(&child); err != nil {
			return wire.Team{}, err
		}
		members[child.Name].Keys = len(keys[child.Name])
	}
	team.MemberCount = len(members)
	former := make(map[string]*wire.TeamMember)
	err = s.statements.EachLineOfMonth(ctx, tenant, name, func(agent string, r *rating.Rated, _ *policy.Stint) {
		addSpent(&team.Spender, r)
		c, _ := sp.Table.Lookup(agent)
		if at := slices.Index(c.Plan.Chain, name); at > 0 && members[c.Plan.Chain[at-1]] != nil {
			addSpent(&members[c.Plan.Chain[at-1]].Spender, r)
			return
		}
		if former[agent] == nil {
			former[agent] = &wire.TeamMember{Spender: wire.Spender{Name: agent, Budgets: []wire.Budget{}}, Kind: wire.MemberFormer}
		}
		addSpent(&former[agent].Spender, r)
	})
	if err == nil {
		err = s.addSpentOutside(ctx, tenant, name, members)
	}
	for _, group := range []map[string]*wire.TeamMember{members, former} {
		for _, member := range slices.Sorted(maps.Keys(group)) {
			team.Members = append(team.Members, *group[member])
		}
	}
	return team, translate.Error(err)
}

// addSpentOutside explains why a department has spent less than its teams.
func (s *Admin) addSpentOutside(ctx context.Context, tenant, department string, members map[string]*wire.TeamMember) error {
	if !slices.ContainsFunc(slices.Collect(maps.Values(members)), func(m *wire.TeamMember) bool { return m.Kind == wire.MemberTeam }) {
		return nil
	}
	return s.statements.EachLineOfMonth(ctx, tenant, "", func(_ string, r *rating.Rated, stint *policy.Stint) {
		if slices.Contains(stint.Teams, department) {
			return
		}
		for _, team := range stint.Teams {
			if m := members[team]; m != nil {
				m.SpentOutside.Add(r.Charge.Total)
			}
		}
	})
}

func addSpent(to *wire.Spender, r *rating.Rated) {
	to.Spent.Add(r.Charge.Total)
	to.Incomplete = to.Incomplete || !r.Priced || to.Spent == rating.MaxAmount
}

// team returns a team with its budgets, but without its spending and its members.
func (sp *spending) team(p *ratelimit.Policy) (wire.Team, error) {
	spender, err := sp.spender(p, p.Name, sp.Table.Shared(p.Name))
	return wire.Team{Spender: spender, Parent: p.Parent, Currency: sp.replica.Billing.Currency(sp.Tenant)}, err
}

// member is team for a member.
func (sp *spending) member(p *ratelimit.Policy) (m *wire.TeamMember, err error) {
	m = &wire.TeamMember{Kind: wire.MemberAgent, Match: p.Match}
	m.RemovalAt = sp.removalOf(sp.Tenant, callingName(p))
	owner, rules := p.Name, sp.Table.Shared(p.Name)
	switch c := sp.Table.Named(p.Name); {
	case sp.Table.IsParent(p.Name):
		m.Kind = wire.MemberTeam
	case glob.IsPattern(p.Match):
		m.Kind = wire.MemberPattern
	case c != nil:
		if p.Match != "" {
			owner = p.Match
		}
		for _, rule := range c.Plan.Rules {
			if rule.Scope == ratelimit.ScopeAgent {
				rules = append(rules, rule)
			}
		}
	}
	m.Spender, err = sp.spender(p, owner, rules)
	return m, err
}

func (sp *spending) spender(p *ratelimit.Policy, agent string, rules []*ratelimit.Rule) (wire.Spender, error) {
	out := wire.Spender{Name: p.Name, Budget: p.BudgetText(), Models: p.AllowedModels, Budgets: []wire.Budget{}}
	for _, rule := range rules {
		if rule.Budget == nil {
			continue
		}
		b, err := sp.budget(translate.Owner(agent, rule), rule)
		if err != nil {
			return out, err
		}
		out.Budgets = append(out.Budgets, b)
	}
	return out, nil
}

// teamPolicy returns the policy of a team.
func teamPolicy(set *policy.Set, tenant, name string) (ratelimit.Policy, error) {
	p, _, found := set.Policy(tenant, name)
	if !found || !set.Table(tenant).IsParent(name) {
		return p, fmt.Errorf("%w: there is no team %q: clawd team list shows the teams", api.ErrNotFound, name)
	}
	return p, nil
}

// checkExistence applies the condition of a call to a team or a member.
func checkExistence(c api.ChangeCall, kind, name string, exists bool) error {
	switch err := c.Condition.Check(exists, ""); {
	case err == nil:
		return nil
	case exists:
		return fmt.Errorf("%w: the %s %q exists already", api.ErrPrecondition, kind, name)
	}
	return fmt.Errorf("%w: there is no %s %q", api.ErrPrecondition, kind, name)
}

// PutTeam implements api.Teams.
func (s *Admin) PutTeam(ctx context.Context, c api.ChangeCall, name string, in wire.TeamSettings) (wire.Changed, error) {
	set := s.replica.Buckets.Policies()
	var change wire.Change
	p, found, err := teamToPut(set, c.Tenant, name)
	isOtherPolicy := err != nil
	if err := checkExistence(c, "team", name, found); err != nil && !isOtherPolicy {
		return wire.Changed{}, err
	}
	if in.RenamedFrom != "" && in.RenamedFrom != name {
		p, err = teamPolicy(set, c.Tenant, in.RenamedFrom)
		change.Rename = map[string]string{in.RenamedFrom: name}
	}
	if err != nil {
		return wire.Changed{}, err
	}
	p.Name = name
	p.Team = true
	if in.Parent != nil {
		p.Parent = *in.Parent
	}
	if err := setLimits(&p, in.Budget, in.Models); err != nil {
		return wire.Changed{}, err
	}
	change.Put = []wire.Policy{p}
	return s.change(ctx, c, change, derivation{basis: set, fields: statedFields(in.Budget, in.Models, in.Parent != nil), ignoresUsage: in.IgnoreUsage})
}

// teamToPut returns the policy of a team, or that with which a new one begins.
func teamToPut(set *policy.Set, tenant, name string) (p ratelimit.Policy, found bool, err error) {
	p, _, found = set.Policy(tenant, name)
	if found && !set.Table(tenant).IsParent(name) {
		return p, true, fmt.Errorf("%w: %q is a policy or a member, and no team: choose another name", api.ErrConflict, name)
	}
	p.Name = name
	p.Team = true
	return p, found, nil
}

// statedFields returns the fields that a request sets, also if they have those values on this node already.
func statedFields(budget *string, models *[]string, statesParent bool) *policy.Fields {
	var fields policy.Fields
	if budget != nil {
		fields |= policy.FieldLimits
	}
	if models != nil {
		fields |= policy.FieldModels
	}
	if statesParent {
		fields |= policy.FieldParent
	}
	return &fields
}

// setLimits changes the budgets and the allow list of a team or a member. A nil argument changes nothing.
func setLimits(p *ratelimit.Policy, budget *string, models *[]string) error {
	if models != nil {
		p.AllowedModels = nil
		if len(*models) > 0 {
			p.AllowedModels = *models
		}
	}
	if budget == nil {
		return nil
	}
	return p.SetBudgets(*budget)
}

// DeleteTeam implements api.Teams.
func (s *Admin) DeleteTeam(ctx context.Context, c api.ChangeCall, name string) (wire.Changed, error) {
	set := s.replica.Buckets.Policies()
	if _, err := teamPolicy(set, c.Tenant, name); err != nil {
		return wire.Changed{}, err
	}
	for _, p := range set.Policies(c.Tenant) {
		if p.Parent == name {
			return wire.Changed{}, fmt.Errorf("%w: the team %q has members, such as %q: move or remove them first", api.ErrConflict, name, p.Name)
		}
	}
	return s.change(ctx, c, wire.Change{Delete: []string{name}}, derivation{basis: set})
}

// PutMember implements api.Teams.
func (s *Admin) PutMember(ctx context.Context, c api.ChangeCall, team, name string, in wire.MemberSettings) (wire.Changed, error) {
	set := s.replica.Buckets.Policies()
	var err error
	if c.By, err = s.permitMemberChange(ctx, set, c.By, team, name, &in); err != nil {
		return wire.Changed{}, err
	}
	parent, err := teamPolicy(set, c.Tenant, team)
	if err != nil {
		return wire.Changed{}, err
	}
	p, err := memberPolicy(set, c, name, spellingsOf(set, c.Tenant))
	if err != nil {
		return wire.Changed{}, err
	}
	if err := s.checkNewLead(&p, &in); err != nil {
		return wire.Changed{}, err
	}
	p.Parent = team
	if err := setLimits(&p, in.Budget, in.Models); err != nil {
		return wire.Changed{}, err
	}
	var keys []access.KeyRecord
	keyless := s.node.Guard.Keyless()
	if in.NewKey && !keyless {
		if err := checkKeyHolder(&p); err != nil {
			return wire.Changed{}, err
		}
		if keys, err = s.memberKeys(ctx, c, p.Name); err != nil {
			return wire.Changed{}, err
		}
		if in.Lead {
			keys[0].Scope.Leads = parent.GroupName()
		}
	}
	onlyMoves := in.Budget == nil && in.Models == nil && !in.NewKey // any other request names the team only to address the member
	change := wire.Change{Put: []wire.Policy{p}}
	out, err := s.change(ctx, c, change, derivation{basis: set, fields: statedFields(in.Budget, in.Models, onlyMoves), ignoresUsage: in.IgnoreUsage})
	out.Effects = append(out.Effects, s.keysOfMovers(set, c.Tenant, change.Put)...)
	if in.NewKey {
		out.Effects = append(out.Effects, s.uselessKeys(c.Tenant, []string{p.Name}, nil)...)
	}
	switch {
	case err != nil || !in.NewKey:
	case keyless:
		out.Effects = append(out.Effects, wire.Effect{Kind: wire.EffectNoKey, Owner: p.Name, Text: fmt.Sprintf(
			"%s gets no key, because this node needs none yet. Run clawd key create --role admin, and then: %s",
			p.Name, shell.Command("clawd team key", p.Name))})
	case !c.DryRun:
		issued, err := s.issue(ctx, keys[0])
		if err != nil {
			return wire.Changed{}, err
		}
		issued.Policy = p.Name
		out.Key = &issued
	}
	return out, err
}

// checkKeyHolder returns an error if a key with the name of a member would not reach its agents.
func checkKeyHolder(p *ratelimit.Policy) error {
	if !isNamedForItsAgents(p) {
		return api.Invalid("new_key", "needs a member with the name of its agents, and %q matches %q", p.Name, p.Match)
	}
	return nil
}

// memberKeys returns the records of new keys for some members, if the caller may issue them.
func (s *Admin) memberKeys(ctx context.Context, c api.ChangeCall, names ...string) (records []access.KeyRecord, err error) {
	if len(names) == 0 {
		return nil, nil
	}
	if s.node.Guard.Keyless() {
		return nil, fmt.Errorf("%w: the first API key must be that of an administrator: run clawd key create --role admin, "+
			"and set CLAWD_API_KEY to that key", api.ErrConflict)
	}
	if !c.DryRun {
		if err := s.confirmIssuer(ctx, c.By); err != nil {
			return nil, err
		}
	}
	for _, name := range names {
		records = append(records, access.KeyRecord{
			Role: access.Agent, Tenant: c.Tenant, Name: name, Scope: access.Scope{Agents: name}, Created: s.node.Now().Wall, By: c.By.Key,
			ByLead: s.leadWith(c.By.Key),
		})
	}
	return records, s.mayIssue(c.By, &records[0], len(records))
}

// storedMember returns the policy with a name, or with its composed form.
func storedMember(set *policy.Set, tenant, name string) (p ratelimit.Policy, found bool) {
	if p, _, found = set.Policy(tenant, name); !found {
		p, _, found = set.Policy(tenant, glob.Composed(name))
	}
	return p, found
}

// memberPolicy returns the policy of a member, or that with which a new one begins.
func memberPolicy(set *policy.Set, c api.ChangeCall, name string, known spellings) (ratelimit.Policy, error) {
	table := set.Table(c.Tenant)
	p, found := storedMember(set, c.Tenant, name)
	if found && table.IsParent(p.Name) {
		return p, fmt.Errorf("%w: %q is a team: to put it below another team, set its parent", api.ErrConflict, name)
	}
	if !found {
		if err := known.add("member", glob.Composed(name)); err != nil {
			return p, err
		}
		p, _ = narrowed(table, glob.Composed(name))
		p.Limits = slices.DeleteFunc(p.Limits, isShared) // the effects name them
	}
	return p, checkExistence(c, "member", name, p.Parent != "" && (found || c.Condition.Match != nil))
}

// spellings keeps another spelling of a name from becoming a second person or team.
type spellings map[foldedName]string

type foldedName struct{ kind, name string }

func foldName(kind, name string) foldedName {
	return foldedName{kind, strings.ToLower(strings.ToUpper(glob.Composed(strings.TrimSpace(name))))}
}

func spellingsOf(set *policy.Set, tenant string) spellings {
	known := make(spellings)
	for _, p := range set.Policies(tenant) {
		if set.Table(tenant).IsParent(p.Name) {
			known[foldName("team", p.Name)] = p.Name
		} else if p.Parent != "" {
			known[foldName("member", p.Name)] = p.Name
		}
	}
	return known
}

// add notes the name of a new team or member.
func (known spellings) add(kind, name string) error {
	if strings.TrimSpace(name) != name {
		return api.Invalid(kind, "%q begins or ends with a space: remove it", name)
	}
	folded := foldName(kind, name)
	if other, found := known[folded]; found && other != name {
		return fmt.Errorf("%w: %q differs from the %s %q only by capitals or spaces: use that spelling, or another name",
			api.ErrConflict, name, kind, other)
	}
	known[folded] = name
	return nil
}

// RemoveMember implements api.Teams.
func (s *Admin) RemoveMember(ctx context.Context, c api.ChangeCall, team, name string) (wire.Changed, error) {
	set := s.replica.Buckets.Policies()
	p, found := storedMember(set, c.Tenant, name)
	if !found || p.Parent != team {
		return wire.Changed{}, fmt.Errorf("%w: the team %q has no member %q", api.ErrNotFound, team, name)
	}
	return s.change(ctx, c, wire.Change{Delete: []string{p.Name}, RevokeKeys: true}, derivation{basis: set})
}

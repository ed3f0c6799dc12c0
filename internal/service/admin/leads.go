package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/internal/format/glob"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// A lead's key belongs to a member, so it ends with the member's other keys. It names the team by
// the name that survives a rename, and works only while its holder is an active member of that team.

var errBeyondLead = fmt.Errorf("%w: a lead can only add new people to the own team, and change the budgets and the keys of its people: ask an administrator",
	api.ErrForbidden)

// TeamLedBy implements api.Teams.
func (s *Admin) TeamLedBy(lead *access.Caller) (string, error) {
	team, err := s.teamLedBy(s.replica.Buckets.Policies(), lead)
	return team.Name, err
}

func (s *Admin) teamLedBy(set *policy.Set, lead *access.Caller) (ratelimit.Policy, error) {
	tenant := lead.TenantName()
	holder, _ := storedMember(set, tenant, lead.Scope().Agents)
	team, _, found := set.Policy(tenant, holder.Parent)
	if !found || team.GroupName() != lead.Scope().Leads {
		return ratelimit.Policy{}, fmt.Errorf("%w: the holder of this key has left the team: ask an administrator for a new key", api.ErrForbidden)
	}
	if s.replica.Buckets.Stops.Of(tenant, holder.Name) != nil {
		return ratelimit.Policy{}, fmt.Errorf("%w: %s is stopped or suspended: ask an administrator", api.ErrForbidden, holder.Name)
	}
	return team, nil
}

// checkNewLead returns an error unless a member can get the key of a lead.
func (s *Admin) checkNewLead(p *ratelimit.Policy, in *wire.MemberSettings) error {
	switch {
	case !in.Lead:
		return nil
	case !in.NewKey:
		return api.Invalid("lead", "is a property of a key: add new_key")
	case glob.IsPattern(callingName(p)):
		return api.Invalid("lead", "needs a person, and %q is a pattern", p.Name)
	}
	return nil
}

// permitMemberChange is permitLineup for one member.
func (s *Admin) permitMemberChange(
	ctx context.Context, set *policy.Set, by *access.Caller, team, name string, in *wire.MemberSettings,
) (*access.Caller, error) {
	if by.IsLead() && (in.Lead || in.IgnoreUsage) {
		return nil, errBeyondLead
	}
	if _, exists := storedMember(set, by.TenantName(), name); by.IsLead() && !exists {
		name = glob.Composed(name)
		return by.Administering([]string{name}), s.permitColleague(ctx, set, by, team, name, in)
	}
	return s.permitLineup(set, by, &wire.Lineup{Members: []wire.LineupMember{{Name: name, Team: team, Budget: in.Budget, Models: in.Models}}})
}

// maxLedMembers keeps a lead from using up the policies of the tenant.
const maxLedMembers = 500

// permitColleague returns an error unless a lead may add a person who has no policy.
func (s *Admin) permitColleague(ctx context.Context, set *policy.Set, by *access.Caller, teamName, name string, in *wire.MemberSettings) error {
	team, err := s.teamLedBy(set, by)
	if err != nil {
		return err
	}
	if teamName != team.Name || in.Models != nil || glob.IsPattern(name) {
		return errBeyondLead
	}
	tenant := by.TenantName()
	if err := checkWithinTeam(&team, set.Table(tenant).Shared(team.Name), *cmp.Or(in.Budget, new(string))); err != nil {
		return err
	}
	members := 0
	for _, p := range set.Policies(tenant) {
		if p.Parent == team.Name {
			members++
		}
	}
	if members >= maxLedMembers {
		return fmt.Errorf("%w: a lead can fill a team up to %d members: ask an administrator", api.ErrForbidden, maxLedMembers)
	}
	inUse, err := s.isNameInUse(ctx, set, tenant, name)
	if inUse {
		return fmt.Errorf("%w: the name %q is or was in use: choose another name, or ask an administrator", api.ErrForbidden, name)
	}
	return translate.Error(err)
}

// isNameInUse reports whether a new member would take over the limits, the keys or the history of
// an agent. A pattern for all names reserves none of them.
func (s *Admin) isNameInUse(ctx context.Context, set *policy.Set, tenant, name string) (bool, error) {
	reserves := func(pattern string) bool { return pattern != "*" && glob.Match(glob.Composed(pattern), name) }
	hasKey := func(k access.Key) bool {
		return k.Tenant == tenant && slices.ContainsFunc(k.Scope.Patterns(), reserves)
	}
	applied, source := set.Table(tenant).Lookup(name)
	hasPolicy := source != ratelimit.SourceDefault && applied.Policy.Match != "*"
	isStopped := s.replica.Buckets.Stops.Of(tenant, name) != nil
	if hasPolicy || isStopped || slices.ContainsFunc(s.node.Guard.Keys(), hasKey) {
		return true, nil
	}
	agents, _, err := s.node.ListAgents(ctx, api.Page{Tenant: tenant, Prefix: name, Limit: 1})
	if err != nil {
		return false, err
	}
	if len(agents) > 0 && agents[0].Agent == name {
		return true, nil
	}
	return s.replica.Billing.HasUsage(tenant, name)
}

// permitLineup returns the caller with whose rights a change is made. For a lead, that caller
// administers just the members that the change names.
func (s *Admin) permitLineup(set *policy.Set, by *access.Caller, in *wire.Lineup) (*access.Caller, error) {
	if !by.IsLead() {
		return by, nil
	}
	team, err := s.teamLedBy(set, by)
	if err != nil {
		return nil, err
	}
	endsMembers := len(in.Remove) > 0 || len(in.Suspend) > 0 || in.Prune
	if endsMembers || len(in.Teams) > 0 || in.Add || len(in.Members) == 0 {
		return nil, errBeyondLead
	}
	table := set.Table(by.TenantName())
	var names []string
	for _, m := range in.Members {
		p, _ := storedMember(set, by.TenantName(), m.Name)
		isPerson := !table.IsParent(p.Name) && !glob.IsPattern(callingName(&p)) // a pattern may match agents of other teams
		staysInTeam := p.Parent == team.Name && (m.Team == "" || m.Team == team.Name)
		if !isPerson || !staysInTeam || m.Models != nil {
			return nil, errBeyondLead
		}
		if m.Budget != nil {
			if err := checkWithinTeam(&team, table.Shared(team.Name), *m.Budget); err != nil {
				return nil, err
			}
		}
		names = append(names, p.Name)
	}
	return by.Administering(names), nil
}

// checkWithinTeam returns an error unless a team's shared limits bound a new budget of a member.
func checkWithinTeam(team *ratelimit.Policy, shared []*ratelimit.Rule, budget string) error {
	boundsAllCalls := func(r *ratelimit.Rule) bool { return r.Budget != nil && r.Enforced() && len(r.Models) == 0 }
	if !slices.ContainsFunc(shared, boundsAllCalls) {
		return fmt.Errorf("%w: the team %s has no budget that its lead could divide: ask an administrator to set one", api.ErrForbidden, team.Name)
	}
	var ofTeam, wanted ratelimit.Policy
	if err := errors.Join(ofTeam.SetBudgets(team.BudgetText()), wanted.SetBudgets(budget)); err != nil {
		return err
	}
	for _, w := range wanted.Limits {
		for _, t := range ofTeam.Limits {
			if w.Unit == t.Unit && w.Window.Unit == t.Window.Unit && w.Capacity > t.Capacity {
				return fmt.Errorf("%w: the whole team has only %s: choose less, or ask an administrator", api.ErrForbidden, team.BudgetText())
			}
		}
	}
	return nil
}

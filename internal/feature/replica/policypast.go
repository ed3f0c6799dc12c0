package replica

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/internal/format/glob"
)

// pastOf returns the names and the affiliations that a draft ends, as far as a statement can depend
// on them. The first team of an agent without any usage has no beginning, so that history which is
// imported later belongs to that team.
func (cfg *Config) pastOf(d *Draft) (past []policy.Past, err error) {
	hasTeams := d.Before.Table(d.Tenant).HasParents() || d.After.Table(d.Tenant).HasParents()
	if !hasTeams && !cfg.ledger().HasPast(d.Tenant) {
		return nil, nil
	}
	for _, from := range slices.Sorted(maps.Keys(d.Rename)) {
		past = append(past, policy.Past{Policy: from, RenamedTo: d.Rename[from]})
	}
	for _, name := range d.Names {
		was, is := policy.AffiliationOf(d.Earlier(name)), policy.AffiliationOf(d.Later(name))
		if was == is {
			continue
		}
		matters := was.Parent != "" || was.Exists && d.Before.Table(d.Tenant).IsParent(name)
		for _, affiliation := range []policy.Affiliation{was, is} {
			if matters || !affiliation.Exists {
				continue
			}
			used, err := cfg.mayHaveUsage(d.Tenant, name, affiliation)
			if err != nil {
				return nil, err
			}
			// A policy without a parent changes a team only by applying before a policy that has one.
			matters = used && (is.Parent != "" || cfg.ledger().Timeline(d.Tenant).MayHaveMembers(affiliation.Prefix(name)))
		}
		parent := d.Later(is.Parent)
		if matters || parent != nil && parent.Team { // another node may give the policy its first team at the same time
			past = append(past, d.move(name, matters))
		}
	}
	return past, nil
}

// move returns the record that the edit moves a policy. Unless hasBeginning is set, the policy has
// always been in its new affiliation.
func (d *Draft) move(name string, hasBeginning bool) policy.Past {
	was, is := d.Earlier(name), d.Later(name)
	move := &policy.Move{ID: cmp.Or(is, was).GroupName(), Next: policy.AffiliationOf(is), Version: d.version}
	move.Follows = d.Before.LastMove(d.Tenant, move.ID)
	move.NextParentID = groupOf(d.After, d.Tenant, move.Next.Parent)
	if !hasBeginning {
		move.ParentID = move.NextParentID
		return policy.Past{Policy: name, Affiliation: move.Next, Move: move}
	}
	affiliation := policy.AffiliationOf(was)
	move.ParentID = groupOf(d.Before, d.Tenant, d.NameBefore(affiliation.Parent))
	return policy.Past{Policy: name, Affiliation: affiliation, Move: move}
}

// groupOf returns the GroupName of a policy, or "" if it does not exist.
func groupOf(set *policy.Set, tenant, name string) string {
	p, _, _ := set.Policy(tenant, name)
	return p.GroupName()
}

// agentsPerSearch bounds the search for an agent with usage, which holds the state lock.
const agentsPerSearch = 100

// mayHaveUsage returns false if no agent that a policy matches has usage.
func (cfg *Config) mayHaveUsage(tenant, name string, affiliation policy.Affiliation) (bool, error) {
	if affiliation.Envoy {
		return true, nil
	}
	prefix := affiliation.Prefix(name)
	if prefix != "" {
		found, err := cfg.ledger().HasUsage(tenant, prefix)
		if found || err != nil || !glob.IsPattern(affiliation.Match) {
			return found, err
		}
	}
	agents, err := cfg.ledger().UsageAgents(tenant, prefix, agentsPerSearch)
	matches := slices.ContainsFunc(agents, func(agent string) bool { return glob.Match(affiliation.Match, agent) })
	undecided := len(agents) == agentsPerSearch && strings.HasPrefix(agents[len(agents)-1], prefix)
	return matches || undecided, err
}

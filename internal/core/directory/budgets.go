package directory

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// This file finds the owners of a tenant's budgets, for the lists of budgets. No table has these
// names: a policy for the pattern "bot-*" gives a budget to every agent that matches, and such an
// agent is known only by the buckets that it has used. So the names come from two sources:
//
//   - The named owners are the policies and the agents with top-ups. They are in memory.
//   - All other agents come from a scan of the keys of buckets. The scan reads only the name
//     prefixes under which a policy can give an agent a budget, such as "bot-".
//
// Suppose that the named owners are "admin" and "zeta", and that the scan finds "bot-1" and
// "bot-2". BudgetOwners merges the two sorted lists into admin, bot-1, bot-2, zeta. SpendingOwners
// leaves out the scanned agents that have spent nothing of a running budget; see spenders.go.

// namesPerScan is the number of names that BudgetOwners has in memory, beside those of policies and top-ups.
const namesPerScan = 4096

// firstScan is the number of names with which BudgetOwners begins, since most pages are short.
const firstScan = 16

// BudgetOwners calls fn with the names that may have budgets, in order and from the given one on,
// until fn returns false. agent is false for the name of a policy that no agent has. An agent is
// known by its consumption, a top-up, or a policy for just its name.
func (d *Directory) BudgetOwners(tenant, from string, fn func(name string, agent bool) bool) error {
	isAgent := d.namedOwners(tenant)
	if found, err := d.IsAgent(tenant, from); err != nil {
		return err
	} else if found {
		isAgent[from] = true // the scan begins after it
	}
	var named []string
	for name := range isAgent {
		if name >= from {
			named = append(named, name)
		}
	}
	slices.Sort(named)
	prefixes, _ := d.budgetPrefixes(tenant)
	// Each round reads up to limit agents of the first prefix that follow the name in after. It
	// skips a prefix whose names all come earlier. A short result means that the prefix is
	// finished.
	for after, limit := from, firstScan; len(prefixes) > 0; limit = min(2*limit, namesPerScan) {
		var used []string
		if passed := after > prefixes[0] && !strings.HasPrefix(after, prefixes[0]); !passed {
			var err error
			if used, err = d.agentNames(tenant, prefixes[0], after, limit); err != nil {
				return err
			}
		}
		if len(used) < limit {
			prefixes = prefixes[1:]
		}
		for _, after = range used {
			// Report the named owners that come before this agent. A named owner with the same name
			// is dropped, so that the name appears once.
			for ; len(named) > 0 && named[0] <= after; named = named[1:] {
				if named[0] < after && !fn(named[0], isAgent[named[0]]) {
					return nil
				}
			}
			if !fn(after, true) {
				return nil
			}
		}
	}
	for _, name := range named {
		if !fn(name, isAgent[name]) {
			break
		}
	}
	return nil
}

// SpendingOwners returns those results of BudgetOwners whose budgets may be in use. If complete is
// false, any other name may have a used budget, too.
func (d *Directory) SpendingOwners(now crdt.Instant, tenant string) (isAgent map[string]bool, complete bool, err error) {
	isAgent = d.namedOwners(tenant)
	prefixes, empty := d.budgetPrefixes(tenant)
	if len(prefixes) == 0 || empty {
		return isAgent, !empty, nil
	}
	complete, err = d.spendingAgents(now, tenant, prefixes, func(agent string) { isAgent[agent] = true })
	return isAgent, complete, err
}

// namedOwners returns the names of policies and of agents with top-ups, and which of them are agents.
func (d *Directory) namedOwners(tenant string) (isAgent map[string]bool) {
	set := d.buckets.Policies()
	table, policies := set.Table(tenant), set.Policies(tenant)
	isAgent = map[string]bool{table.Default().Policy.Name: false}
	for i := range policies {
		p := &policies[i]
		isAgent[p.Name] = set.IsAgentsOwn(tenant, p)
	}
	for _, key := range d.buckets.TopUps.Buckets(tenant) {
		if agent, ok := d.listed(key, ""); ok {
			isAgent[agent] = true
		}
	}
	return isAgent
}

// budgetPrefixes returns the name prefixes of the agents that may have budgets of their own without
// being named owners. The list is sorted, and no prefix begins with another one: "bot-*" and
// "bot-eu-*" give only "bot-". The default policy and a policy with assignments can apply to any
// name, and give the empty prefix. empty reports that such a budget has the size 0, so that it is
// exhausted without any use.
func (d *Directory) budgetPrefixes(tenant string) (prefixes []string, empty bool) {
	set := d.buckets.Policies()
	table, policies := set.Table(tenant), set.Policies(tenant)
	var all []string
	add := func(c *ratelimit.Compiled, pattern string) {
		for _, r := range c.Plan.Rules {
			if r.Budget != nil && r.Scope == ratelimit.ScopeAgent {
				all = append(all, literalPrefix(pattern))
				empty = empty || r.Size == 0 || r.Closed()
			}
		}
	}
	add(table.Default(), "*")
	for i := range policies {
		p := &policies[i]
		if p.Match != "" || table.IsParent(p.Name) {
			add(table.Named(p.Name), cmp.Or(p.Match, p.Name))
		}
		if set.Assignments(tenant).Count(p) > 0 {
			add(table.Named(p.Name), "*")
		}
		if p.Envoy != nil && p.Envoy.Alias != "" {
			add(table.Named(p.Name), p.Envoy.Alias)
		}
	}
	slices.Sort(all)
	for _, prefix := range all {
		if len(prefixes) == 0 || !strings.HasPrefix(prefix, prefixes[len(prefixes)-1]) {
			prefixes = append(prefixes, prefix)
		}
	}
	return prefixes, empty
}

// literalPrefix returns a prefix of all names that match a pattern: the text before the first
// wildcard. It also ends one byte before the first character outside ASCII, because Unicode can
// spell an accented letter as one character, or as a plain letter and an accent.
func literalPrefix(pattern string) string {
	for i, r := range pattern {
		if r == '*' || r == '?' {
			return pattern[:i]
		}
		if r >= utf8.RuneSelf {
			return pattern[:max(i-1, 0)]
		}
	}
	return pattern
}

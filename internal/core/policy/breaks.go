package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/format/glob"
	"github.com/openclaw/clawd/internal/format/shell"
	"github.com/openclaw/clawd/ratelimit"
)

// Two changes that are each valid can merge into a state that neither node would have accepted.
// Suppose that A deletes the empty team "search", which has a budget of 100, while B adds a member
// to it. After the merge, the member belongs to a team that does not exist, and could spend
// without any budget.
//
// Such a reference without a target is called a break. The invariant is that a merge never frees
// an agent from its limits in this way: the agents that a break affects are denied until an
// administrator repairs it. Each node derives the breaks from the policies and keys that it has,
// so they need no register of their own.
//
// The chain of a policy is the policy itself, followed by its parents. Teams, the policies directly
// below them and renamed policies are stamped: each field has the stamp of its last change, and
// simultaneous changes merge field by field. Any other policy is plain, as is all that earlier
// releases write, and its later write replaces it as a whole; see record.go. The member in the
// example is stamped.

// Break is a reference that leads nowhere.
type Break struct {
	// Name is the policy that has lost its parent, or the agents of the key.
	Name string
	// Key is the ID of the API key that has lost its member or its budget, or "".
	Key     string
	Cause   string
	Command string // repairs it
}

// breaks are those of one tenant.
type breaks struct {
	list     []*Break          // by name
	byPolicy map[string]*Break // also by the policies below
	byAgent  *glob.Table[*Break]
}

// KeyBreak returns the break of an API key for some agents. lost completes "the key has lost …".
func KeyBreak(id, agents, lost string) Break {
	return Break{
		Name: agents, Key: id, Command: "clawd key revoke " + id,
		Cause: fmt.Sprintf("the API key %s of %s has lost %s in a simultaneous change", id, agents, lost),
	}
}

// HasBudget reports whether a budget limits the agents that a name or a pattern stands for.
func (s *Set) HasBudget(tenant, agents string) bool {
	c := s.Table(tenant).Named(agents)
	if !glob.IsPattern(agents) {
		c, _ = s.Table(tenant).Lookup(agents)
	}
	return c != nil && slices.ContainsFunc(c.Plan.Rules, func(r *ratelimit.Rule) bool { return r.Budget != nil && r.Enforced() })
}

// WithBreaks returns the set with the present breaks of a tenant: the breaks that it finds in the
// tenant's policies, and the given breaks of API keys.
func (s *Set) WithBreaks(tenant string, ofKeys []Break) *Set {
	b := s.of(tenant).findBreaks()
	var entries []glob.Entry[*Break]
	for i := range ofKeys {
		key := &ofKeys[i]
		if s.breakOfPolicy(b, tenant, key.Name) == nil { // Otherwise, the repair of the policy repairs the key.
			b.list = append(b.list, key)
			entries = append(entries, glob.Entry[*Break]{Pattern: key.Name, Name: key.Key, Value: key})
		}
	}
	if len(b.list) == 0 && s.breaks[tenant] == nil {
		return s
	}
	b.byAgent = glob.NewTable(entries)
	slices.SortStableFunc(b.list, func(x, y *Break) int { return strings.Compare(x.Name, y.Name) })
	next := *s
	next.breaks = map[string]*breaks{}
	maps.Copy(next.breaks, s.breaks)
	next.breaks[tenant] = b
	if len(b.list) == 0 {
		delete(next.breaks, tenant)
	}
	return &next
}

// findBreaks finds the policies that lack a part of their chain. A chain ends early if the parent
// of its last policy is Missing. It is Cut if it is a circle, or longer than ratelimit.MaxChain.
// Such a chain is a break, with two exceptions:
//
//   - The chain is a circle, so that all its limits apply.
//   - Its last policy is plain, and some policy of the chain has a limit. The agents go on under
//     these limits, because the parent may only be on its way to this node.
//
// If the last policy is stamped, the chain is a break whether the parent was deleted or has not
// arrived yet, and whatever limits remain. The break ends when the parent arrives.
func (t *tenant) findBreaks() *breaks {
	b := &breaks{byPolicy: make(map[string]*Break)}
	byLast := make(map[string]*Break)
	for i := range t.policies {
		name := t.policies[i].Name
		plan := t.table.Named(name).Plan
		if plan.Missing == "" && !plan.Cut {
			continue
		}
		last := t.byName[plan.Chain[len(plan.Chain)-1]]
		isCircle := slices.Contains(plan.Chain, last.policy.Parent)
		if isCircle || !last.record.stamped && len(plan.Rules) > 0 {
			continue
		}
		found := Break{Name: last.policy.Name}
		found.Cause = fmt.Sprintf("%s belongs to the team %s, which was deleted", found.Name, plan.Missing)
		if plan.Cut {
			found.Name = name
			found.Cause = fmt.Sprintf("%s has more than %d teams above it", name, ratelimit.MaxChain-1)
		}
		found.Command = shell.Command("clawd team move", found.Name, "TEAM")
		if t.table.IsParent(found.Name) {
			found.Command = shell.Command("clawd team set --parent TEAM", found.Name)
		}
		if byLast[found.Name] == nil {
			byLast[found.Name] = &found
			b.list = append(b.list, &found)
		}
		b.byPolicy[name] = byLast[found.Name]
	}
	return b
}

// HasBreaks reports whether any tenant has a break. Every decision asks.
func (s *Set) HasBreaks() bool { return len(s.breaks) > 0 }

// BreakOf returns the break that denies the calls of an agent, or nil.
func (s *Set) BreakOf(tenant, agent string) *Break {
	b := s.breaks[tenant]
	if b == nil {
		return nil
	}
	if found := s.breakOfPolicy(b, tenant, agent); found != nil {
		return found
	}
	found, _, _ := b.byAgent.Lookup(agent)
	return found
}

// breakOfPolicy returns the break of the policy that applies to an agent, or nil. byPolicy has the
// names of stored policies. The default policy is none of these, even if it has the same name as one.
func (s *Set) breakOfPolicy(b *breaks, tenant, agent string) *Break {
	if c, source := s.Table(tenant).Lookup(agent); source != ratelimit.SourceDefault {
		return b.byPolicy[c.Policy.Name]
	}
	return nil
}

// Breaks returns the breaks of a tenant in the order of their names. The caller must not change
// them.
func (s *Set) Breaks(tenant string) []*Break {
	if b := s.breaks[tenant]; b != nil {
		return b.list
	}
	return nil
}

// CountBreaks returns the number of breaks of all tenants.
func (s *Set) CountBreaks() (n int) {
	for _, b := range s.breaks {
		n += len(b.list)
	}
	return n
}

package ratelimit

import (
	"iter"

	"github.com/openclaw/clawd/internal/glob"
)

// Where the policy of an agent comes from.
const (
	SourceExact   = "exact"   // a policy for just this agent
	SourceMatch   = "match"   // a policy whose glob matches
	SourceDefault = "default" // no policy matches
	SourceInline  = "inline"  // the request brought it
)

// Compiled is a policy beside its compiled form.
type Compiled struct {
	Policy Policy
	Limit  Limit
	// Adaptive is Policy.Adaptive: the bucket has adaptive state and a limit of its own.
	Adaptive bool
	// Plan is all limits of the policy's agents; nil for the bucket of a limit.
	Plan *Plan
	// Rule is the limit that the bucket is of, nil for an agent's own.
	Rule *Rule
	// Limited is set if the bucket is that of a limit, not an agent's own.
	Limited bool
	// CountsOnly is set if the bucket has no level, since it follows from totals.
	CountsOnly bool
	// Inline is set if the policy was sent with a request.
	Inline bool
	// Single is set if the agent's own bucket is its only limit.
	Single bool
	// Strict is set if the bucket is that of a strict limit. It only counts, and the rights of the node decide.
	Strict bool
}

func (pl *planner) compile(p *Policy) *Compiled {
	c := &Compiled{Policy: *p, Limit: p.Limit(), Adaptive: p.Adaptive(), Plan: pl.plan(p), Single: !p.Several()}
	c.CountsOnly = p.Capacity == 0 && !p.ZeroCapacity() || p.Window != nil
	if !c.CountsOnly && p.strict(&p.Terms) {
		c.Strict, c.CountsOnly = true, true
		if c.Limit.Durability == Async {
			c.Limit.Durability = Reserve
		}
	}
	return c
}

// Orphan is the policy of a limit's bucket whose policy does not exist, or is not known yet. Such a bucket only counts consumption.
func Orphan() *Compiled {
	p := Policy{}
	return &Compiled{Limit: p.uncounted(), Limited: true, CountsOnly: true}
}

// Table is an immutable set of policies that answers which one is an agent's:
// exactly one, by the precedence of [glob.Table], and the same on every node
// that has the same policies.
type Table struct {
	matching *glob.Table[*Compiled]
	def      *Compiled
	planner  *planner
}

// NewTable compiles valid policies; def is for agents that none of them matches.
func NewTable(policies []Policy, def Policy) *Table {
	planner := newPlanner(policies)
	if planner.policies[def.Name] == nil {
		planner.policies[def.Name] = &def
	}
	entries := make([]glob.Entry[*Compiled], 0, len(policies))
	parents := make(map[string]bool)
	for i := range policies {
		p := &policies[i]
		if p.Parent != "" {
			parents[p.Parent] = true
		}
		e := glob.Entry[*Compiled]{Pattern: p.Match, Path: p.Envoy != nil, Name: p.Name, Value: planner.compile(p)}
		if p.Match == "" {
			e.Pattern, e.Literal = p.Name, true
		}
		entries = append(entries, e)
		if p.Envoy != nil && p.Envoy.Alias != "" {
			e.Pattern, e.Literal = p.Envoy.Alias, false
			entries = append(entries, e)
		}
	}
	planner.parents = parents
	return &Table{matching: glob.NewTable(entries), def: planner.compile(&def), planner: planner}
}

// Group returns the rule of a limit that the agents under a policy share, by the name in its keys; nil when there is none.
func (t *Table) Group(policy, key string) *Rule {
	c := t.planner.compiled[t.planner.policies[policy]]
	for _, list := range [...][]*Rule{c.above, c.leaf} {
		for _, r := range list {
			if r.Scope == ScopeGroup && r.Key == key {
				return r
			}
		}
	}
	return nil
}

// IsParent reports whether another policy has this one as its parent.
func (t *Table) IsParent(policy string) bool { return t.planner.parents[policy] }

// Shared returns the limits of a policy that several agents share: those with the scope group, and in a parent those without a scope.
func (t *Table) Shared(policy string) (shared []*Rule) {
	c := t.planner.compiled[t.planner.policies[policy]]
	list := c.leaf
	if t.planner.parents[policy] {
		list = c.above
	}
	for _, r := range list {
		if r.Scope == ScopeGroup {
			shared = append(shared, r)
		}
	}
	return shared
}

// Default returns the policy of the agents that no other one matches.
func (t *Table) Default() *Compiled { return t.def }

// Lookup returns the policy of an agent, and by which kind of match.
func (t *Table) Lookup(agent string) (c *Compiled, source string) {
	c, exact, found := t.matching.Lookup(agent)
	switch {
	case exact:
		return c, SourceExact
	case found:
		return c, SourceMatch
	}
	return t.def, SourceDefault
}

// InlineAllowed reports whether a limit that a caller sends with its request replaces the agent's policy. It replaces the default
// policy unless AllowInline is false, and a stored policy only if AllowInline is true.
func (t *Table) InlineAllowed(agent string) bool {
	c, source := t.Lookup(agent)
	if source == SourceDefault && c.Policy.AllowInline == nil {
		return !c.Policy.Several()
	}
	for _, r := range c.Plan.Rules {
		if r.Strict { // of a parent: a limit in the request would replace it
			return false
		}
	}
	return c.Policy.InlineAllowed()
}

// Matching yields the policies that match an agent, the one in force first, and whether each is for exactly this name. The default policy
// is not among them.
func (t *Table) Matching(agent string) iter.Seq2[*Compiled, bool] { return t.matching.All(agent) }

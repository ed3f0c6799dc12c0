package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/format/glob"
	"github.com/openclaw/clawd/ratelimit"
)

// The budget and the allow list of a key are in the policy that has the name of the key's one pattern. The key does not record that, so
// the rules of this file also hold for the keys of earlier releases.

// putKeyLimits stores the budgets and the allow list of a new key, and returns the name of their policy. All agents of the pattern share
// the budgets, so that a new name gains nothing.
func (s *Admin) putKeyLimits(ctx context.Context, by *access.Caller, r *access.KeyRecord, k *wire.NewAPIKey) (string, error) {
	field := "budget"
	if k.Budget == "" {
		field = "models"
	}
	patterns := r.Scope.Patterns()
	switch {
	case by.Scoped():
		return "", fmt.Errorf("%w: a budget or a list of models is a policy, which needs an API key without a scope", api.ErrForbidden)
	case len(patterns) != 1:
		return "", api.Invalid(field, "needs exactly one name or pattern in agents: for several, give their policies a parent")
	}
	name := glob.Composed(patterns[0])
	policy, cond, err := s.policyForKey(ctx, r.Tenant, name)
	if err != nil {
		return "", err
	}
	if k.Models != "" {
		policy.AllowedModels = k.Models.List()
	}
	if k.Budget != "" {
		err = addKeyBudgets(&policy, k.Budget)
	} else if policy.Capacity == 0 && len(policy.Limits) == 0 && policy.Parent == "" {
		def := s.replica.Buckets.Policies().Table(r.Tenant).Default().Policy // a list of models must not lift it
		def.Name, def.Match, def.AllowedModels = policy.Name, policy.Match, policy.AllowedModels
		policy = def
	}
	if err != nil {
		return "", err
	}
	if err := policy.Validate(); err != nil {
		return "", api.Invalid(field, "does not fit into the policy %q: %v", name, err)
	}
	set := s.replica.Buckets.Policies()
	for _, other := range set.Policies(r.Tenant) {
		if escapes(set.Table(r.Tenant).Named(other.Name), &policy) {
			return "", fmt.Errorf("%w: the policy %q applies to some of the agents %q, which would escape the %s: "+
				"choose a narrower pattern, or make a policy %q its parent", api.ErrConflict, other.Name, policy.Match, field, name)
		}
	}
	if err := s.checkNoneAssigned(r.Tenant, &policy); err != nil {
		return "", err
	}
	_, err = s.PutPolicy(ctx, r.Tenant, policy, cond)
	return name, err
}

// addKeyBudgets adds budgets in their short form to a policy. They replace the limits that have their names.
func addKeyBudgets(p *ratelimit.Policy, text string) error {
	budgets, err := ratelimit.ParseBudgets(text)
	if err != nil {
		return err
	}
	if p.Shadow {
		return fmt.Errorf("%w: a shadow policy applies to %q, and would never deny: end its shadow mode first", api.ErrConflict, p.Name)
	}
	p.Limits = slices.Clone(p.Limits)
	for _, b := range budgets {
		if glob.IsPattern(p.Name) {
			b.Scope = ratelimit.ScopeGroup
		}
		if i := slices.IndexFunc(p.Limits, func(l ratelimit.LimitSpec) bool { return l.Name == b.Name }); i >= 0 {
			p.Limits[i] = b
		} else {
			p.Limits = append(p.Limits, b)
		}
	}
	return nil
}

// policyForKey returns the policy to add the limits of a key to, and the condition that it has not changed. A new policy takes precedence
// over the one that has applied to the agents so far. It begins as a copy of that one, so that a budget never lifts a limit.
func (s *Admin) policyForKey(ctx context.Context, tenant, name string) (p ratelimit.Policy, cond api.Condition, err error) {
	p, version, err := s.Policy(ctx, tenant, name)
	switch {
	case err == nil && !isNamedForItsAgents(&p):
		return p, cond, fmt.Errorf("%w: the policy %q limits other agents: rename it, or use its pattern", api.ErrConflict, name)
	case err == nil:
		return p, api.Condition{Match: []string{version}}, nil
	case !errors.Is(err, api.ErrNotFound):
		return p, cond, err
	}
	p, broader := narrowed(s.replica.Buckets.Policies().Table(tenant), name)
	if slices.ContainsFunc(p.Limits, isShared) {
		return p, cond, fmt.Errorf("%w: a policy for %q would take its agents out of the shared limits of the policy %q: "+
			"create it yourself, with that one as its parent, and repeat the call", api.ErrConflict, name, broader)
	}
	return p, api.Condition{NoneMatch: []string{"*"}}, nil
}

func isShared(l ratelimit.LimitSpec) bool { return l.Scope == ratelimit.ScopeGroup }

// narrowed returns a new policy for a name or a pattern. It is a copy of the broader policy that applies so far, unless that is the default.
func narrowed(table *ratelimit.Table, name string) (p ratelimit.Policy, broader string) {
	if c, source := table.Lookup(name); source != ratelimit.SourceDefault {
		p, broader = c.Policy, c.Policy.Name
	}
	p.Name = name
	p.Match = ""
	if glob.IsPattern(name) {
		p.Match = name
	}
	p.Team = false
	p.Limits = slices.Clone(p.Limits)
	return p, broader
}

// isNamedForItsAgents reports whether the name of a policy is the name or the pattern of its agents.
func isNamedForItsAgents(p *ratelimit.Policy) bool {
	return p.Match == p.Name || p.Match == "" && !glob.IsPattern(p.Name)
}

// escapes reports whether another policy applies first to some agents of a pattern's policy, without being below that policy.
func escapes(other *ratelimit.Compiled, p *ratelimit.Policy) bool {
	if other == nil || !glob.IsPattern(p.Match) || other.Policy.Parent == p.Name || slices.Contains(other.Plan.Chain, p.Name) {
		return false
	}
	match := other.Policy.Match
	if !glob.IsPattern(match) {
		return glob.Match(p.Match, cmp.Or(match, other.Policy.Name))
	}
	return strings.HasPrefix(glob.Prefix(match), glob.Prefix(p.Match)) // The longer prefix wins. With equal ones the other may win, too.
}

// keysByPolicy has the live keys that have one name or pattern, by that name.
type keysByPolicy map[string][]access.Key

func (s *Admin) liveKeys(tenant string) keysByPolicy {
	keys, wall := make(keysByPolicy), s.node.Now().Wall
	for _, k := range s.node.Guard.Keys() {
		if k.Tenant == tenant && k.Live(wall) && k.Scope.Agents != "" && !strings.Contains(k.Scope.Agents, "\n") {
			name := glob.Composed(k.Scope.Agents)
			keys[name] = append(keys[name], k)
		}
	}
	return keys
}

// bindKey notes what a new key depends on, so that every node can tell if a simultaneous change has taken that away.
func (s *Admin) bindKey(r *access.KeyRecord) {
	set, name := s.replica.Buckets.Policies(), glob.Composed(r.Scope.Agents)
	c := set.Table(r.Tenant).Named(name)
	if c == nil || !isNamedForItsAgents(&c.Policy) {
		return
	}
	r.Member = r.Member || c.Policy.Parent != ""
	r.Budgeted = r.Budgeted || slices.ContainsFunc(c.Plan.Rules, (*ratelimit.Rule).HasShortForm) && set.HasBudget(r.Tenant, name)
}

// keepTheirLimits returns an error if a draft frees a key from its budget, or lets its agents escape its allow list.
func (keys keysByPolicy) keepTheirLimits(d *replica.Draft) error {
	for _, name := range slices.Sorted(maps.Keys(keys)) {
		what, cause, remedy := keyLoss(d, name, keys[name])
		if cause == "" {
			continue
		}
		k := slices.MinFunc(keys[name], func(a, b access.Key) int { return strings.Compare(a.ID, b.ID) })
		return fmt.Errorf("%w: the live API key %s of %s would lose %s, because %s: %s, or revoke the key first with clawd key revoke %s",
			api.ErrConflict, access.PrefixOf(k.ID), name, what, cause, remedy, k.ID)
	}
	return nil
}

// keyLoss returns what a draft takes from the keys of a name or a pattern, and how. cause is "" if it takes nothing.
func keyLoss(d *replica.Draft, name string, keys []access.Key) (what, cause, remedy string) {
	what = "its budget"
	if was := d.Before.Table(d.Tenant).Named(name); was != nil && isNamedForItsAgents(&was.Policy) {
		hasBudget := slices.ContainsFunc(was.Plan.Rules, (*ratelimit.Rule).HasShortForm)
		if hasBudget || len(was.Plan.AllowLists) > 0 {
			cause, remedy = loss(d, was, d.After.Table(d.Tenant).Named(name))
		}
		if !hasBudget && cause != "" {
			what = "its list of models"
		}
	}
	needsBudget := slices.ContainsFunc(keys, func(k access.Key) bool { return k.Budgeted })
	if cause == "" && needsBudget && d.Before.HasBudget(d.Tenant, name) && !d.After.HasBudget(d.Tenant, name) {
		return what, "no budget would be left", "give it or its team a budget"
	}
	return what, cause, remedy
}

// loss returns how a draft frees the agents of a key's policy, or "". is is nil if the draft deletes the policy.
func loss(d *replica.Draft, was, is *ratelimit.Compiled) (cause, remedy string) {
	p := &was.Policy
	switch {
	case is == nil && p.Parent != "":
		return "its policy would be deleted", "remove the member with clawd team remove"
	case is == nil:
		return "its policy would be deleted", fmt.Sprintf("keep the policy %q", p.Name)
	case !isNamedForItsAgents(&is.Policy):
		return "its policy would match other agents", "keep the pattern"
	}
	for _, rule := range was.Plan.Rules {
		replaces := func(r *ratelimit.Rule) bool {
			countsAll := len(r.Models) == 0 && (r.Scope == ratelimit.ScopeGroup || r.Scope == ratelimit.ScopeAgent && rule.Scope == r.Scope ||
				r.Scope == ratelimit.ScopeAgent && !glob.IsPattern(p.Match))
			return r.Budget != nil && r.Enforced() && countsAll && (r.Unit == rule.Unit || r.Unit == ratelimit.Money)
		}
		if rule.HasShortForm() && len(rule.Models) == 0 && !slices.ContainsFunc(is.Plan.Rules, replaces) {
			return fmt.Sprintf("no other budget of %v would replace %s", rule.Unit, rule.Label), "give it or its team a budget"
		}
	}
	before, after := d.Before.Table(d.Tenant), d.After.Table(d.Tenant)
	if !glob.IsPattern(p.Match) {
		applied, _ := before.Lookup(p.Name)
		if applies, _ := after.Lookup(p.Name); applied == was && applies != is {
			return fmt.Sprintf("the policy %q would apply first", applies.Policy.Name), "change the pattern of that policy"
		}
		return "", ""
	}
	for _, name := range d.Names {
		if escapes(after.Named(name), p) && !escapes(before.Named(name), p) {
			return fmt.Sprintf("the policy %q would apply first to some of its agents", name), fmt.Sprintf("give that policy the parent %q", p.Name)
		}
	}
	return "", ""
}

package admin

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/catalog"
	"github.com/openclaw/clawd/internal/core/control"
	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/internal/format/glob"
	"github.com/openclaw/clawd/internal/llm/modelname"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// This file finds the orders that do not do what their author probably means.

func effectf(kind, owner, format string, args ...any) wire.Effect {
	return wire.Effect{Kind: kind, Owner: owner, Text: fmt.Sprintf(format, args...)}
}

// rulesOf returns the limits of an agent, or those that the members of a team share.
func (sp *spending) rulesOf(owner string) []*ratelimit.Rule {
	if !sp.Table.IsParent(owner) {
		c, _ := sp.Table.Lookup(owner)
		return c.Plan.Rules
	}
	return slices.DeleteFunc(slices.Clone(sp.Table.PlanBelow(owner).Rules), func(r *ratelimit.Rule) bool { return r.Scope != ratelimit.ScopeGroup })
}

// nearlySpent: a budget with less than one part in this many left has no room for a usual call.
const nearlySpent = 100

func stillStopped(owner string, stop *control.Stop) wire.Effect {
	return effectf(wire.EffectNone, owner, "The calls of %s stay denied, because %s is stopped: %s.", owner, stop.Agent, stop.Reason)
}

// stillDenied returns what keeps an agent or a team from calling after an order has filled some of
// its limits. The effect has no kind if nothing does.
func (sp *spending) stillDenied(owner string, filled []*ratelimit.Rule) wire.Effect {
	if stop := sp.replica.Buckets.Stops.Of(sp.Tenant, owner); stop != nil {
		return stillStopped(owner, stop)
	}
	for _, rule := range sp.rulesOf(owner) {
		countsAll := rule.Budget != nil && rule.Enforced() && len(rule.Models) == 0 && rule.Scope != ratelimit.ScopeSession
		if !countsAll || successorOf(rule, filled) != nil {
			continue
		}
		used, left, err := sp.measure(owner, rule)
		payer := translate.Owner(owner, rule)
		switch {
		case err != nil:
			return effectf(wire.EffectNotShown, owner, "The node cannot read the budget of %s.", payer)
		case left <= 0:
			return effectf(wire.EffectNone, owner, "The calls of %s stay denied, because %s has spent its %s. Top up that budget.",
				owner, payer, sp.describe(rule))
		case left < used/nearlySpent:
			return effectf(wire.EffectNone, owner, "%s can use only %s, because %s has no more left of its %s. Top up that budget.",
				owner, sp.text(rule, left), payer, sp.describe(rule))
		}
	}
	return wire.Effect{}
}

// StillDenied implements api.Agents.
func (s *Admin) StillDenied(tenant, agent string) wire.Effect {
	if glob.IsPattern(agent) {
		return wire.Effect{}
	}
	return s.spendingOf(tenant).stillDenied(glob.Composed(agent), nil)
}

// findHiddenRaise adds an effect if a budget rises while something else denies the calls.
func (c *comparison) findHiddenRaise(was, is *ratelimit.Policy) {
	if was == nil || c.servesMany(is) {
		return
	}
	owner := callingName(is)
	rises := func(rule *ratelimit.Rule) bool {
		earlier := c.earlierBudget(translate.Owner(owner, rule), rule)
		return rule.Policy == is.Name && earlier != nil && rule.Size > earlier.Size
	}
	if !slices.ContainsFunc(c.rulesOf(owner), rises) {
		return
	}
	if e := c.stillDenied(owner, nil); e.Kind != "" {
		c.effects = append(c.effects, e)
	}
}

// findIdlePatterns adds an effect for each new pattern of an allow list that matches no known model.
func (c *comparison) findIdlePatterns(was, is *ratelimit.Policy) {
	for _, pattern := range is.AllowedModels {
		name := strings.TrimPrefix(pattern, "!")
		if was != nil && slices.Contains(was.AllowedModels, pattern) || c.isKnownModel(name) {
			continue
		}
		advice := "Check its spelling."
		for _, wider := range []string{"*" + name + "*", name + "*"} {
			if c.isKnownModel(wider) {
				advice = fmt.Sprintf("Did you mean %s?", strings.TrimSuffix(pattern, name)+wider)
			}
		}
		c.add(wire.Effect{Kind: wire.EffectNone, Owner: is.Name}, "The pattern %s of %s matches no known model. %s", pattern, is.Name, advice)
	}
}

// findNetworkPattern warns of a new pattern such as ip:10.0.0.0/8, which matches only that very text.
func (c *comparison) findNetworkPattern(was, is *ratelimit.Policy) {
	if advice := networkAdvice(is.Match); advice != "" && (was == nil || was.Match != is.Match) {
		c.add(wire.Effect{Kind: wire.EffectNone, Owner: is.Name}, "%s", advice)
	}
}

// findPatternInName warns of a new policy such as bot:* without a pattern. Its name is plain text, so
// it applies to no agent such as bot:7.
func (c *comparison) findPatternInName(was, is *ratelimit.Policy) {
	matchesByName := is.Match == "" && !is.Team
	if was == nil && matchesByName && glob.IsPattern(is.Name) {
		c.add(wire.Effect{Kind: wire.EffectNone, Owner: is.Name},
			"The name %s is not a pattern, so the policy matches only an agent with exactly that name. To match several agents, set match.", is.Name)
	}
}

// findSpaceInPattern warns of a new pattern that begins or ends with white space, which is easy to overlook.
func (c *comparison) findSpaceInPattern(was, is *ratelimit.Policy) {
	if trimmed := strings.TrimSpace(is.Match); trimmed != is.Match && (was == nil || was.Match != is.Match) {
		c.add(wire.Effect{Kind: wire.EffectNone, Owner: is.Name},
			"The pattern %q begins or ends with white space, so it matches only names that do so, too. Did you mean %q?", is.Match, trimmed)
	}
}

// findRepeatedPattern warns of a new pattern that another policy has, too. The first of their names then gets all agents.
func (c *comparison) findRepeatedPattern(was, is *ratelimit.Policy) {
	if !glob.IsPattern(is.Match) || was != nil && was.Match == is.Match {
		return
	}
	for _, table := range []*ratelimit.Table{c.after, c.before} {
		other, _ := table.Lookup(is.Match)
		rival := c.after.Named(other.Policy.Name)
		if rival == nil || rival.Policy.Name == is.Name || rival.Policy.Match != is.Match {
			continue
		}
		winner, _ := c.after.Lookup(is.Match)
		c.add(wire.Effect{Kind: wire.EffectNone, Owner: is.Name},
			"The policies %s and %s both have the pattern %s, and only %s gets its agents. Change one of the patterns.",
			is.Name, rival.Policy.Name, is.Match, winner.Policy.Name)
		return
	}
}

// findMissingPool warns of a policy that begins to name a pool which does not exist.
func (c *comparison) findMissingPool(was, is *ratelimit.Policy) {
	if is.Pool == "" || was != nil && was.Pool == is.Pool {
		return
	}
	if _, _, err := c.replica.Config.Pool(c.Tenant, is.Pool); err != nil {
		c.add(wire.Effect{Kind: wire.EffectNone, Owner: is.Name},
			"There is no pool %s, so the agents of %s have only their own rate. Check the name, or create the pool.", is.Pool, is.Name)
	}
}

// networkAdvice returns "" unless a pattern ends in a network of more than one address. A network of
// IPv6 with 56 bits or more is no mistake, because programs name a caller by such a network.
func networkAdvice(pattern string) string {
	for start := range pattern {
		network, err := netip.ParsePrefix(pattern[start:])
		if err != nil {
			continue
		}
		if network.Addr().Is6() && network.Bits() >= 56 {
			return ""
		}
		text := fmt.Sprintf("The pattern %s looks like a network, but patterns compare text, so it matches no address in that network.", pattern)
		if bytes := network.Bits() / 8; network.Addr().Is4() && network.Bits()%8 == 0 && bytes > 0 && bytes < 4 {
			numbers := strings.Split(network.Addr().String(), ".")
			return fmt.Sprintf("%s Did you mean %s%s.*?", text, pattern[:start], strings.Join(numbers[:bytes], "."))
		}
		return text + " Use * for the end of an address, or let your program name the agent after its network."
	}
	return ""
}

// isKnownModel reports whether a pattern matches a model with an included price or with one of the
// tenant. Any provider may serve such a model.
func (c *comparison) isKnownModel(pattern string) bool {
	known, found := c.known[pattern]
	if found {
		return known
	}
	patterns := []string{pattern[strings.LastIndexByte(pattern, '/')+1:]}
	for _, price := range c.replica.Billing.Book(c.Tenant).Prices() {
		known = known || modelname.Matches(patterns, "", price.Model)
	}
	for name := range catalog.Included.Names() {
		if known = known || modelname.Matches(patterns, "", name); known {
			break
		}
	}
	if c.known == nil {
		c.known = make(map[string]bool)
	}
	c.known[pattern] = known
	return known
}

// findWithoutBudget adds an effect for each new member that lacks a budget although others have one.
func (c *comparison) findWithoutBudget() {
	joins := make(map[string]bool)
	for _, name := range c.draft.Names {
		if is := c.draft.Later(name); is != nil && is.Parent != "" && c.draft.Earlier(name) == nil {
			joins[name] = true
		}
	}
	if len(joins) == 0 {
		return
	}
	for _, name := range withoutBudget(c.draft.After, c.Tenant) {
		if joins[name] {
			c.add(wire.Effect{Kind: wire.EffectNoBudget, Owner: name}, "%s has no budget, although others have one.", name)
		}
	}
}

// WithoutBudget implements api.Teams.
func (s *Admin) WithoutBudget(tenant string) []string {
	names := withoutBudget(s.replica.Buckets.Policies(), tenant)
	return slices.DeleteFunc(names, func(name string) bool { return s.replica.Buckets.Stops.IsSuspended(tenant, name) })
}

func withoutBudget(set *policy.Set, tenant string) (names []string) {
	othersHaveOne := false
	for _, p := range set.Policies(tenant) {
		switch parent, _, _ := set.Policy(tenant, p.Parent); {
		case !parent.Team || set.Table(tenant).IsParent(p.Name) || !isNamedForItsAgents(&p):
		case set.HasBudget(tenant, p.Name):
			othersHaveOne = true
		default:
			names = append(names, p.Name)
		}
	}
	if !othersHaveOne {
		return nil
	}
	return names
}

// EffectOfStop says whom the stop of a name or a pattern affects, unless that is plain.
func (s *Admin) EffectOfStop(tenant, name string) wire.Effect {
	set := s.replica.Buckets.Policies()
	table := set.Table(tenant)
	members, similar := 0, ""
	for _, p := range set.Policies(tenant) {
		c := table.Named(p.Name)
		switch {
		case c == nil:
		case p.Name == name && p.Match == "" && !table.IsParent(name) && set.ServesMany(tenant, &p):
			return effectf(wire.EffectNone, name, "This stops only agents that call as %s, and not those that are assigned to that policy.", name)
		case !table.IsParent(p.Name) && (slices.Contains(c.Plan.Chain[1:], name) || glob.Match(name, callingName(&p))):
			members++
		case p.Name == name, strings.EqualFold(p.Name, name), strings.HasPrefix(strings.ToLower(p.Name), strings.ToLower(name)+"@"),
			table.IsParent(p.Name) && glob.Match(name, p.Name):
			similar = callingName(&p)
		}
	}
	switch {
	case table.IsParent(name):
		return effectf(wire.EffectStops, name, "All members of the team %s are stopped: %d now, and those who join it.", name, members)
	case networkAdvice(name) != "":
		return effectf(wire.EffectNone, name, "%s", networkAdvice(name))
	case members == 0 && similar != "":
		return effectf(wire.EffectNone, name, "This stops only agents that call as %s. Did you mean %s?", name, similar)
	}
	return wire.Effect{}
}

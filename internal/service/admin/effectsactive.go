package admin

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/directory"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// This file finds the recently active agents that a change gives other limits. effectsdenials.go
// finds out which of them those limits would deny.

const (
	// activeSpan is how long an agent counts as active after it has consumed something.
	activeSpan = time.Hour
	// maxShifts is the number of shifts that get an effect of their own. The others share one.
	maxShifts = 5
)

// limitPair is what applies to some agents before and after a change.
type limitPair struct {
	was, is *ratelimit.Compiled
	// newRules are the limits that were different or absent before.
	newRules []*ratelimit.Rule
	// changed is the policy of the first limit that differs, which may be a team. It is "" if none does.
	changed string
}

// pairKey has all that decides which limits an agent has.
type pairKey struct {
	was, is    *ratelimit.Compiled // by the agent's name alone
	assignment *ratelimit.Assignment
}

// shift is the active agents that get other limits, from one policy to another or within one policy.
type shift struct {
	from, to                string
	limits                  string // of the policy to, in words
	agents, denied, unknown int
	example                 string // a denied agent
}

// findActiveAgents adds an effect for each shift, and one for the limits in requests that end.
func (c *comparison) findActiveAgents(ctx context.Context) error {
	patterns := c.changedPatterns()
	if len(patterns) == 0 {
		return nil
	}
	active, complete, err := c.replica.Directory.ActiveAgents(c.Tenant, patterns, c.node.Now().Wall-activeSpan.Milliseconds())
	if err != nil {
		return err
	}
	shifts, err := c.shiftsOf(ctx, active)
	if err != nil {
		return err
	}
	for _, s := range summarised(shifts) {
		c.effects = append(c.effects, s.effect(complete))
	}
	if len(shifts) == 0 && !complete {
		c.add(wire.Effect{Kind: wire.EffectOtherLimit}, "The tenant has too many agents to count the active ones that get other limits.")
	}
	return c.findReplacedLimits(ctx, active)
}

// changedPatterns returns patterns that match all agents whose limits the draft can change.
func (c *comparison) changedPatterns() (patterns []string) {
	assignments := c.draft.Before.Assignments(c.Tenant)
	for _, name := range c.draft.Names {
		was, is := c.draft.Earlier(name), c.draft.Later(name)
		if reflect.DeepEqual(was, is) {
			continue
		}
		isParent := c.before.IsParent(c.draft.NameBefore(name)) || c.after.IsParent(name)
		for _, p := range []*ratelimit.Policy{was, is} {
			switch {
			case p == nil:
			case isParent || p.Envoy != nil || assignments.Count(p) > 0:
				return []string{"*"}
			default:
				patterns = append(patterns, callingName(p))
			}
		}
	}
	return patterns
}

func (c *comparison) shiftsOf(ctx context.Context, active []*directory.Active) (shifts []*shift, err error) {
	pairs := make(map[pairKey]*limitPair)
	byPolicies := make(map[[2]string]*shift)
	judge := c.newDenialJudge()
	for _, agent := range active {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		pair := c.pairOf(agent.Agent, pairs)
		if pair.changed == "" {
			continue
		}
		names := [2]string{c.draft.NameAfter(pair.was.Policy.Name), pair.is.Policy.Name}
		if names[0] == names[1] { // All members of a changed team share one shift.
			names = [2]string{pair.changed, pair.changed}
		}
		s := byPolicies[names]
		if s == nil {
			s = &shift{from: names[0], to: names[1], limits: c.limitsText(agent.Agent)}
			byPolicies[names] = s
			shifts = append(shifts, s)
		}
		verdict, err := judge.verdictOn(agent, pair)
		if err != nil {
			return nil, err
		}
		s.count(agent.Agent, verdict)
	}
	// Whoever edits the policy of one agent knows that this agent gets other limits.
	isObvious := func(s *shift) bool {
		p := c.draft.Later(s.to)
		isOfOneAgent := p != nil && !c.servesMany(p) && !c.after.IsParent(s.to)
		return s.denied == 0 && isOfOneAgent && slices.Contains(c.draft.Names, s.to)
	}
	return slices.DeleteFunc(shifts, isObvious), nil
}

// limitsText returns the limits of the policy that an agent has after the change, without its own amounts.
func (c *comparison) limitsText(agent string) string {
	applied, source := c.after.Lookup(agent)
	if source == ratelimit.SourceAssigned {
		applied = c.after.Named(applied.Policy.Name)
	}
	return c.valuesOf(&applied.Policy, applied)[limitField]
}

// pairOf compares the limits of an agent. Most agents share the result, which known keeps.
func (c *comparison) pairOf(agent string, known map[pairKey]*limitPair) *limitPair {
	key := pairKey{assignment: c.draft.Before.Assignments(c.Tenant).Of(agent)}
	key.was, _ = c.before.LookupWith(agent, nil)
	key.is, _ = c.after.LookupWith(agent, nil)
	if pair := known[key]; pair != nil {
		return pair
	}
	pair := &limitPair{is: c.appliedAfter(agent)}
	pair.was, _ = c.before.LookupWith(agent, key.assignment)
	pair.newRules = rulesOnlyIn(pair.is, pair.was)
	if differing := slices.Concat(pair.newRules, rulesOnlyIn(pair.was, pair.is)); len(differing) > 0 {
		pair.changed = c.draft.NameAfter(differing[0].Policy)
	}
	known[key] = pair
	return pair
}

// rulesOnlyIn returns the limits of one policy that another one does not have with the same terms.
func rulesOnlyIn(one, other *ratelimit.Compiled) (rules []*ratelimit.Rule) {
	for _, rule := range one.Plan.Rules {
		isSame := func(r *ratelimit.Rule) bool { return termsOf(other, r) == termsOf(one, rule) }
		if !slices.ContainsFunc(other.Plan.Rules, isSame) {
			rules = append(rules, rule)
		}
	}
	return rules
}

// ruleTerms are what decides how much a limit allows.
type ruleTerms struct {
	scope, group, models, period string
	unit                         ratelimit.Unit
	size                         int64
	refill                       time.Duration
	windows                      windows
	isEnforced                   bool
}

func termsOf(applied *ratelimit.Compiled, rule *ratelimit.Rule) ruleTerms {
	terms := ruleTerms{
		scope: rule.Scope, models: strings.Join(rule.Models, " "), period: fmt.Sprint(translate.Period(rule)),
		unit: rule.Unit, size: rule.Size, isEnforced: rule.Enforced(),
	}
	if rule.Scope == ratelimit.ScopeGroup {
		terms.group = rule.Group
	}
	if isRate(rule) {
		terms.refill = limitOf(applied, rule).TimeToFill()
		terms.windows = windowsOf(limitOf(applied, rule))
	}
	return terms
}

// windows tells the algorithms of rates apart. A token bucket has neither kind.
type windows struct{ areFixed, slide bool }

func windowsOf(l *ratelimit.Limit) windows { return windows{l.Period != 0, l.Span != 0} }

func isRate(rule *ratelimit.Rule) bool {
	return rule.Budget == nil && rule.Unit != ratelimit.Concurrency && rule.Size > 0
}

// limitOf returns the bucket of a rate.
func limitOf(applied *ratelimit.Compiled, rule *ratelimit.Rule) *ratelimit.Limit {
	return &cmp.Or(rule.Compiled, applied).Limit
}

func (s *shift) count(agent string, v verdict) {
	s.agents++
	switch v {
	case wouldDeny:
		s.denied++
		s.example = cmp.Or(s.example, agent)
	case cannotTell:
		s.unknown++
	case wouldAllow:
	}
}

// summarised orders shifts by their denials, and joins those beyond maxShifts into one without names.
func summarised(shifts []*shift) []*shift {
	slices.SortStableFunc(shifts, func(a, b *shift) int { return cmp.Or(cmp.Compare(b.denied, a.denied), cmp.Compare(b.agents, a.agents)) })
	if len(shifts) <= maxShifts+1 {
		return shifts
	}
	others := new(shift)
	for _, s := range shifts[maxShifts:] {
		others.agents += s.agents
		others.denied += s.denied
		others.unknown += s.unknown
		others.example = cmp.Or(others.example, s.example)
	}
	return append(shifts[:maxShifts:maxShifts], others)
}

// effect returns the shift in words. Unless complete is set, the search has missed some agents.
func (s *shift) effect(complete bool) wire.Effect {
	e := wire.Effect{Kind: wire.EffectOtherLimit, Owner: s.to}
	if s.denied > 0 {
		e.Kind = wire.EffectDenies
	}
	who := fmt.Sprintf("%d agents that were active in the last hour get", s.agents)
	if s.agents == 1 {
		who = "1 agent that was active in the last hour gets"
	}
	if !complete {
		who = "At least " + who
	}
	var what string
	switch {
	case s.to == "":
		what = "other limits under further policies"
	case s.from == s.to:
		what = "other limits under the policy " + s.to
	case s.limits == "":
		what = fmt.Sprintf("the policy %s instead of %s", s.to, s.from)
	default:
		what = fmt.Sprintf("the policy %s (%s) instead of %s", s.to, s.limits, s.from)
	}
	e.Text = fmt.Sprintf("%s %s. %s", who, what, s.denialsText())
	return e
}

func (s *shift) denialsText() string {
	switch {
	case s.denied > 0 && s.unknown > 0:
		return fmt.Sprintf("At their recent use, at least %d would be denied, such as %s.", s.denied, s.example)
	case s.denied > 0:
		return fmt.Sprintf("At their recent use, %d would be denied, such as %s.", s.denied, s.example)
	case s.unknown > 0:
		return fmt.Sprintf("For %d of them, the node cannot tell whether they would be denied.", s.unknown)
	}
	return "At their recent use, none would be denied."
}

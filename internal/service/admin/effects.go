package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/format/glob"
	"github.com/openclaw/clawd/internal/service/statements"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// comparison finds the effects of a change: it compares the limits that agents have before and after it, with what they have spent.
type comparison struct {
	*spending
	draft         *replica.Draft
	before, after *ratelimit.Table
	countUsage    bool
	recounts      bool            // there is no draft, and each budget counts as new
	labels        []string        // of the only budgets that a recount concerns; nil = all
	known         map[string]bool // by pattern: whether it matches a known model
	continued     map[*ratelimit.Assignment]*ratelimit.Assignment

	effects []wire.Effect
	// newBudgets are the budgets that the change begins, and whose owners were billed more than those budgets have counted.
	newBudgets []newBudget
}

// newBudget is a budget of an agent, or of the group that a policy has.
type newBudget struct {
	owner  string
	rule   *ratelimit.Rule
	billed rating.Nano
}

func (s *Admin) newComparison(d *replica.Draft) *comparison {
	c := &comparison{
		spending: s.spendingOf(d.Tenant), draft: d, before: d.Before.Table(d.Tenant), after: d.After.Table(d.Tenant), countUsage: d.CountsUsage,
	}
	c.Table = c.after
	return c
}

// compare returns the comparison for a draft that is not applied yet. Without readsBills, it lacks the new budgets.
func (s *Admin) compare(ctx context.Context, d *replica.Draft, readsBills bool) (*comparison, error) {
	c := s.newComparison(d)
	for _, name := range d.Names {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		was, is := d.Earlier(name), d.Later(name)
		if was == nil && is == nil { // the old name of a renamed policy
			continue
		}
		if err := c.comparePolicy(name, cmp.Or(was, is)); err != nil {
			return nil, err
		}
		if is == nil {
			continue
		}
		if readsBills {
			if err := c.findNewBudgets(ctx, is); err != nil {
				return nil, err
			}
		}
		c.findIdlePatterns(was, is)
		c.findNetworkPattern(was, is)
		c.findPatternInName(was, is)
		c.findSpaceInPattern(was, is)
		c.findRepeatedPattern(was, is)
		c.findMissingPool(was, is)
		c.findHiddenRaise(was, is)
	}
	c.findWithoutBudget()
	taken, err := c.takenCredit(ctx, d)
	c.effects = append(c.effects, taken...)
	return c, err
}

func (c *comparison) add(e wire.Effect, format string, args ...any) {
	e.Text = fmt.Sprintf(format, args...)
	c.effects = append(c.effects, e)
}

func (c *comparison) servesMany(p *ratelimit.Policy) bool {
	return c.replica.Buckets.Policies().ServesMany(c.Tenant, p)
}

// appliedAfter returns the policy of an agent after the change, with its own amounts and periods.
func (c *comparison) appliedAfter(agent string) *ratelimit.Compiled {
	if c.continued == nil && c.draft != nil {
		c.continued = c.draft.ContinuedTerms(c.node.Now())
	}
	a := c.replica.Buckets.Policies().Assignments(c.Tenant).Of(agent)
	applied, _ := c.after.LookupWith(agent, cmp.Or(c.continued[a], a))
	return applied
}

// view is what applies to the agents of a policy on one side of a change.
type view struct {
	teams      []string
	rules      []*ratelimit.Rule
	allowLists []ratelimit.AllowList
}

// viewOfAgent returns what applies to an agent. The default policy is left out: a policy is expected to replace it.
func viewOfAgent(table *ratelimit.Table, agent string) view {
	c, source := table.Lookup(agent)
	if source == ratelimit.SourceDefault {
		return view{}
	}
	return view{c.Plan.Chain[1:], c.Plan.Rules, c.Plan.AllowLists}
}

// viewOfTeam returns what applies to a member of a team that has no limits of its own.
func viewOfTeam(table *ratelimit.Table, team string) view {
	if table.Named(team) == nil {
		return view{}
	}
	plan := table.PlanBelow(team)
	return view{plan.Chain[1:], plan.Rules, plan.AllowLists}
}

// comparePolicy adds the effects on the agents of a policy. p is its earlier form, or else its new one.
func (c *comparison) comparePolicy(name string, p *ratelimit.Policy) error {
	agent := cmp.Or(p.Match, name) // a pattern stands for the agents that no other policy matches
	was, is := viewOfAgent(c.before, agent), viewOfAgent(c.after, agent)
	if formerName := c.draft.NameBefore(name); c.before.IsParent(formerName) {
		was, is = viewOfTeam(c.before, formerName), viewOfTeam(c.after, name)
	} else if later := c.draft.Later(name); later != nil && glob.IsPattern(p.Match) && later.Match != p.Match {
		c.movesAgents(name, p.Match, callingName(later))
		is = viewOfAgent(c.after, callingName(later)) // The policy keeps its limits, for other agents.
	}
	if c.servesMany(p) {
		agent = "" // the spending of one agent says nothing about the others
	}
	var left []string
	for _, team := range was.teams {
		if !slices.Contains(is.teams, c.draft.NameAfter(team)) {
			left = append(left, team)
			if err := c.leavesTeam(name, team, len(is.teams) > 0); err != nil {
				return err
			}
		}
	}
	for _, rule := range was.rules {
		// The effect on a team says enough about the limits that its members share.
		aboutTeam := slices.Contains(left, rule.Policy) && rule.Scope == ratelimit.ScopeGroup ||
			slices.Contains(was.teams, rule.Policy) && !slices.Contains(left, rule.Policy)
		if !aboutTeam && (rule.Enforced() || rule.IsAllowance()) {
			if err := c.compareRule(name, agent, rule, successorOf(rule, is.rules)); err != nil {
				return err
			}
		}
	}
	if c.draft.Later(name) != nil || len(is.teams) > 0 || len(left) == 0 {
		c.compareModels(name, was.allowLists, is.allowLists)
	}
	return nil
}

// movesAgents adds the effect of a new pattern, and says what the agents of the earlier one get.
func (c *comparison) movesAgents(name, earlier, later string) {
	e := wire.Effect{Kind: wire.EffectMovesAgents, Owner: name}
	recipient, _ := c.after.Lookup(earlier)
	if recipient.Policy.Name == name {
		c.add(e, "%s applies to %s instead of %s.", name, later, earlier)
		return
	}
	e.Lifts = true
	c.add(e, "%s applies to %s instead of %s. Agents that match only %[3]s get the policy %s.", name, later, earlier, recipient.Policy.Name)
}

// successorOf returns the rule that goes on with the buckets of an earlier one, or nil.
func successorOf(was *ratelimit.Rule, rules []*ratelimit.Rule) *ratelimit.Rule {
	for _, r := range rules {
		if r.Scope == was.Scope && r.Key == was.Key && (r.Scope != ratelimit.ScopeGroup || r.Group == was.Group) {
			return r
		}
	}
	return nil
}

func (c *comparison) leavesTeam(name, team string, joinsAnother bool) error {
	e := wire.Effect{Kind: wire.EffectLeavesTeam, Owner: name, Team: c.draft.NameAfter(team)}
	state, least := "", int64(0)
	for _, rule := range c.before.Shared(team) {
		e.Lifts = e.Lifts || rule.Enforced() && !joinsAnother
		if rule.Budget == nil || !rule.Enforced() {
			continue
		}
		used, left, err := c.measure("", rule)
		if err != nil {
			return err
		}
		if state != "" && (left > 0 || least <= 0) { // the first budget, unless another one is spent
			continue
		}
		least = left
		e.Amount = moneyOf(rule, used)
		state = fmt.Sprintf(", which has spent %s of %s", c.text(rule, used), c.text(rule, used+left))
		if left <= 0 {
			e.Lifts = true
			state = fmt.Sprintf(", whose budget of %s is spent", c.text(rule, used+left))
		}
	}
	c.add(e, "%s leaves the team %s%s.", name, team, state)
	return nil
}

// compareRule adds the effect on a limit. is is nil if the limit ends, and agent is "" for a pattern.
func (c *comparison) compareRule(name, agent string, was, is *ratelimit.Rule) error {
	if is == nil && was.Prepaid() {
		c.add(wire.Effect{Kind: wire.EffectLimitEnds, Owner: name, Lifts: true},
			"%s loses the prepaid limit %q, which starts with %s.", name, was.Name, c.text(was, was.Size))
		return nil
	}
	e := wire.Effect{Kind: wire.EffectLimitEnds, Owner: name, Lifts: true}
	staysInForce := is != nil && (is.Enforced() || is.IsAllowance() && was.IsAllowance())
	if staysInForce {
		sameKind := was.Unit == is.Unit && translate.Period(was) == translate.Period(is) && slices.Equal(was.Models, is.Models)
		unchanged := sameKind && (was.Size == is.Size || was.Budget == nil && was.Unit != ratelimit.Money)
		if unchanged { // or it is a rate, whose new size is all that the change is about
			return nil
		}
		e.Kind = wire.EffectLimitChanges
		e.Lifts = !sameKind && !c.becomesLongerBudget(was, is) || is.Size > was.Size
	}
	spent := ""
	if was.Budget != nil && (was.Scope == ratelimit.ScopeGroup || was.Scope == ratelimit.ScopeAgent && agent != "") {
		used, _, err := c.measure(agent, was)
		if err != nil {
			return err
		}
		if used > 0 {
			e.Amount = moneyOf(was, used)
			spent = fmt.Sprintf(", of which %s is spent", c.text(was, used))
		}
	}
	switch {
	case is == nil:
		c.add(e, "%s loses the limit of %s%s.", name, c.describe(was), spent)
	case !staysInForce:
		c.add(e, "%s is no longer denied by the limit of %s%s.", name, c.describe(was), spent)
	case was.Prepaid() && is.Prepaid() && is.Size < was.Size:
		c.add(e, "%s gets a limit of %s instead of %s%s. A customer repays from its top-ups what it has spent beyond the new amount.",
			name, c.describe(is), c.describe(was), spent)
	default:
		c.add(e, "%s gets a limit of %s instead of %s%s.", name, c.describe(is), c.describe(was), spent)
	}
	return nil
}

// becomesLongerBudget reports whether a rate becomes a budget of the same calls, whose period is at least as long.
func (c *comparison) becomesLongerBudget(was, is *ratelimit.Rule) bool {
	isCalendar := is.Budget != nil && !is.Prepaid() && !is.PerRun()
	if !isRate(was) || !isCalendar || !countsTheSameCalls(was, is) {
		return false
	}
	owner := c.before.Named(was.Policy)
	return owner != nil && c.periodOf(nil, is) >= c.periodOf(owner, was)
}

// compareModels adds an effect if models become allowed that were not.
func (c *comparison) compareModels(name string, was, is []ratelimit.AllowList) {
	for i := range was {
		if keepsOut(&was[i], is) {
			continue
		}
		allowed := "all models"
		if len(is) > 0 {
			allowed = is[0].Describe("")
		}
		e := wire.Effect{Kind: wire.EffectMoreModels, Owner: name, Lifts: true}
		c.add(e, "%s may call %s instead of %s.", name, allowed, was[i].Describe("only "))
		return
	}
}

// keepsOut reports whether it is certain that some lists together refuse each model that an earlier list has refused.
func keepsOut(before *ratelimit.AllowList, after []ratelimit.AllowList) bool {
	allowed, excluded := before.Split()
	isWithin := len(allowed) == 0
	for i := range after {
		stillAllowed, stillExcluded := after[i].Split()
		isNew := func(p string) bool { return !includesPattern(allowed, p) }
		isWithin = isWithin || len(stillAllowed) > 0 && !slices.ContainsFunc(stillAllowed, isNew)
		excluded = slices.DeleteFunc(excluded, func(p string) bool { return includesPattern(stillExcluded, p) })
	}
	return isWithin && len(excluded) == 0
}

func includesPattern(patterns []string, inner string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool { return glob.Includes(p, inner) })
}

// billedBudgets returns the budgets of a policy itself that can begin with a bill.
func billedBudgets(table *ratelimit.Table, name string) []*ratelimit.Rule {
	compiled := table.Named(name)
	if compiled == nil {
		return nil
	}
	rules := compiled.Plan.Rules
	if table.IsParent(name) {
		rules = table.PlanBelow(name).Rules
	}
	return slices.DeleteFunc(slices.Clone(rules), func(r *ratelimit.Rule) bool { return r.Policy != name || !statements.FollowsDays(r) })
}

// findNewBudgets finds the budgets of a policy that do not go on with an earlier sum.
func (c *comparison) findNewBudgets(ctx context.Context, p *ratelimit.Policy) error {
	for _, rule := range billedBudgets(c.after, p.Name) {
		if c.labels != nil && !slices.Contains(c.labels, rule.Label) {
			continue
		}
		owners, err := c.newOwners(ctx, p, rule)
		if err != nil {
			return err
		}
		if err := c.addNewBudget(ctx, p.Name, rule, owners); err != nil {
			return err
		}
	}
	return nil
}

// newOwners returns the group or the agents for which a budget of a policy, or its period, is new.
func (c *comparison) newOwners(ctx context.Context, p *ratelimit.Policy, rule *ratelimit.Rule) (owners []newBudget, err error) {
	counted := func(owner string, rule *ratelimit.Rule) bool {
		was := c.earlierBudget(owner, rule)
		return was != nil && was.Budget.Every() == rule.Budget.Every()
	}
	if rule.Scope == ratelimit.ScopeGroup {
		if counted(p.Name, rule) {
			return nil, nil
		}
		return []newBudget{{owner: p.Name, rule: rule}}, nil
	}
	agents := []string{cmp.Or(p.Match, p.Name)}
	if c.servesMany(p) || c.after.IsParent(p.Name) {
		if agents, err = c.Agents(ctx); err != nil {
			return nil, err
		}
	}
	for _, agent := range agents {
		for _, own := range c.appliedAfter(agent).Plan.Rules {
			isSameLimit := own.Policy == rule.Policy && own.Name == rule.Name && own.Scope == rule.Scope
			if isSameLimit && !counted(agent, own) {
				owners = append(owners, newBudget{owner: agent, rule: own})
			}
		}
	}
	return owners, nil
}

// earlierBudget returns the form that a budget of an agent or a group had before the change, or nil.
func (c *comparison) earlierBudget(owner string, rule *ratelimit.Rule) *ratelimit.Rule {
	if c.recounts {
		return nil
	}
	applied, _ := c.before.Lookup(owner)
	rules := applied.Plan.Rules
	if rule.Scope == ratelimit.ScopeGroup {
		rules = c.before.Shared(c.draft.NameBefore(owner))
	}
	if was := successorOf(rule, rules); was != nil && was.Budget != nil && was.Unit == rule.Unit {
		return was
	}
	return nil
}

// spentInPeriod returns what a new budget has to count: the bill of its period, and what its earlier
// form has counted without a bill, such as open calls. The day of such spending is unknown.
func (c *comparison) spentInPeriod(ctx context.Context, owner string, rule *ratelimit.Rule) (rating.Nano, error) {
	spent, err := c.BilledInPeriod(ctx, owner, rule)
	was := c.earlierBudget(owner, rule)
	if err != nil || was == nil || !statements.FollowsDays(was) {
		return spent, err
	}
	billed, err := c.BilledInPeriod(ctx, owner, was)
	if err != nil {
		return 0, err
	}
	used, _, err := c.measure(owner, was)
	spent.Add(max(rating.Nano(used)-billed, 0))
	return spent, err
}

func (c *comparison) addNewBudget(ctx context.Context, name string, rule *ratelimit.Rule, owners []newBudget) error {
	var missing rating.Nano
	var spenders []string
	for _, b := range owners {
		billed, err := c.spentInPeriod(ctx, b.owner, b.rule)
		if err != nil {
			return err
		}
		if billed == 0 {
			continue
		}
		used, _, err := c.measure(b.owner, b.rule) // a budget that was deleted in this period goes on with its sum
		if err != nil {
			return err
		}
		if billed > rating.Nano(used) {
			missing.Add(billed - rating.Nano(used))
			spenders = append(spenders, b.owner)
			c.newBudgets = append(c.newBudgets, newBudget{b.owner, b.rule, billed})
		}
	}
	if missing == 0 {
		return nil
	}
	who := spenders[0] + " has"
	if len(spenders) > 1 {
		who = fmt.Sprintf("%d agents of %s have", len(spenders), name)
	}
	e, verb := wire.Effect{Kind: wire.EffectUsageIgnored, Owner: name, Amount: &missing}, "ignores"
	if c.countUsage {
		e.Kind, verb = wire.EffectUsageCounted, "begins with"
	}
	subject := "The new budget " + verb
	if c.recounts {
		subject = "The budget also counts"
	}
	c.add(e, "%s %s that %s spent %s.", subject, c.text(rule, int64(missing)), who, runningPeriod(rule))
	return nil
}

// forgetting returns the effects of a reset of some budgets of an agent or a group. deletes
// reports that the agent is deleted, which also ends its prepaid balances.
func (sp *spending) forgetting(agent string, rules []*ratelimit.Rule, deletes bool) (effects []wire.Effect, err error) {
	lostTopUp := wire.EffectLimitChanges
	if deletes {
		lostTopUp = wire.EffectDestroysCredit
		if effects, err = sp.destroyedCredit(agent, rules); err != nil {
			return nil, err
		}
	}
	for _, rule := range rules {
		if rule.Budget == nil || rule.Prepaid() || rule.Scope == ratelimit.ScopeSession {
			continue
		}
		used, _, err := sp.measure(agent, rule)
		if err != nil {
			return nil, err
		}
		b, err := sp.budget(translate.Owner(agent, rule), rule)
		if err != nil {
			return nil, err
		}
		if b.ToppedUp != "" {
			effects = append(effects, effectf(lostTopUp, b.Owner, "%s loses its top-up of %s.", b.Owner, b.Text(b.ToppedUp)))
		}
		if used == 0 {
			continue
		}
		e := wire.Effect{Kind: wire.EffectForgets, Owner: translate.Owner(agent, rule), Amount: moneyOf(rule, used), Lifts: true}
		who := agent
		if rule.Scope == ratelimit.ScopeGroup {
			e.Team = rule.Policy
			who = "the team " + rule.Policy
		}
		e.Text = fmt.Sprintf("The budget forgets %s that %s has spent %s.", sp.text(rule, used), who, runningPeriod(rule))
		effects = append(effects, e)
	}
	return effects, nil
}

// measure returns what is used and what is left of a budget, which need not be in force.
func (sp *spending) measure(agent string, rule *ratelimit.Rule) (used, left int64, err error) {
	return sp.replica.Buckets.MeasureBudget(sp.node.Now(), &ratelimit.Request{Tenant: sp.Tenant, Agent: agent}, rule)
}

func (sp *spending) text(rule *ratelimit.Rule, n int64) string {
	return rule.Unit.Text(n, sp.replica.Billing.Currency(sp.Tenant))
}

// describe returns a limit in words, such as "$250.00 per month".
func (sp *spending) describe(rule *ratelimit.Rule) string {
	text := sp.text(rule, rule.Size)
	switch {
	case rule.Prepaid():
		text += " prepaid"
	case rule.PerRun():
		text += " per run"
	case rule.IsAllowance():
		text += " per month as an allowance"
	case rule.Budget != nil:
		text += " per " + string(rule.Budget.Every())
	case rule.Compiled != nil && rule.Unit != ratelimit.Concurrency && rule.Size > 0:
		text += " per " + intervalText(rule.Compiled.Limit.TimeToFill())
	}
	if len(rule.Models) > 0 {
		text += " for " + strings.Join(rule.Models, ", ")
	}
	return text
}

// intervalText writes a duration without its parts that are zero: 1h, and not 1h0m0s.
func intervalText(d time.Duration) string {
	text := d.Round(time.Millisecond).String()
	if rest, cut := strings.CutSuffix(text, "m0s"); cut {
		text = rest + "m"
	}
	if rest, cut := strings.CutSuffix(text, "h0m"); cut {
		text = rest + "h"
	}
	return text
}

func runningPeriod(rule *ratelimit.Rule) string {
	if rule.Budget.Every() == ratelimit.Daily {
		return "today"
	}
	return "this " + string(rule.Budget.Every())
}

// moneyOf returns an amount of a rule if it is money, and otherwise nil.
func moneyOf(rule *ratelimit.Rule, n int64) *wire.Money {
	if rule.Unit != ratelimit.Money {
		return nil
	}
	return new(min(wire.Money(n), rating.MaxAmount))
}

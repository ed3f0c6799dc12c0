package admin

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/directory"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
)

// A prepaid balance is the starting credit of its limit, plus the top-ups, less all that was spent. The
// starting credit is a present setting, and a balance belongs to one limit. So a change of policies can
// cost a customer what it has bought, in two ways:
//
//   - It takes credit. A customer has spent a starting credit of $10, and has bought $20. If the
//     starting credit falls to 0, the balance falls from $20 to $10.
//   - It hides credit. The customer's new policy lacks the limit, or has one that counts under another key.
//
// The node refuses such a change unless the request confirms it. An assignment follows a payment, and
// must never fail, so its answer only names the loss.

// creditTerms are what the prepaid balances of an owner depend on, on one side of a change.
type creditTerms struct {
	rules []*ratelimit.Rule
	kept  ratelimit.KeptCredit
}

func (t creditTerms) startOf(rule *ratelimit.Rule) int64 {
	if rule.Scope != ratelimit.ScopeAgent {
		return rule.Size
	}
	return max(rule.Size, t.kept.For(rule))
}

// balanceChange is what a change does to one prepaid balance. The amounts are in the unit of the rule.
type balanceChange struct {
	owner         string
	rule          *ratelimit.Rule // before the change
	isHidden      bool
	before, after int64
	toppedUp      int64
}

// lostCredit returns how much bought credit the owner can no longer spend. Starting credit counts as spent
// first. A new debt counts, too, because later top-ups would repay it.
func (b *balanceChange) lostCredit() int64 {
	had := min(b.before, b.toppedUp)
	if b.isHidden {
		return max(had, 0)
	}
	return max(had-min(b.after, b.toppedUp), 0)
}

// compareBalance returns nil unless a change hides or lowers the balance that an owner has under a rule.
func (sp *spending) compareBalance(owner string, rule *ratelimit.Rule, was, is creditTerms) (*balanceChange, error) {
	next := successorOf(rule, is.rules)
	b := &balanceChange{owner: owner, rule: rule, isHidden: next == nil || !next.Prepaid() || next.Unit != rule.Unit}
	if !b.isHidden && is.startOf(next) >= was.startOf(rule) {
		return nil, nil
	}
	state, err := sp.replica.Buckets.Budget(sp.node.Now(), &ratelimit.Request{Tenant: sp.Tenant, Agent: owner}, rule)
	if err != nil {
		return nil, err
	}
	b.toppedUp = state.ToppedUp
	b.before = was.startOf(rule) + state.ToppedUp - state.Reading.Spent
	if !b.isHidden {
		b.after = is.startOf(next) + state.ToppedUp - state.Reading.Spent
	}
	return b, nil
}

// takenCredit returns the effects of a draft on all balances with top-ups, however long they have not been used.
func (sp *spending) takenCredit(ctx context.Context, d *replica.Draft) (effects []wire.Effect, err error) {
	type kindOfLoss struct {
		unit     ratelimit.Unit
		isHidden bool
	}
	var kinds []kindOfLoss
	losses := make(map[kindOfLoss][]*balanceChange)
	continued := d.ContinuedTerms(sp.node.Now())
	for _, credit := range sp.creditsAtRisk(d) {
		was, is := termsAround(d, credit, continued)
		at := slices.IndexFunc(was.rules, credit.IsOf)
		if at < 0 { // It is hidden already.
			continue
		}
		b, err := sp.compareBalance(credit.Owner, was.rules[at], was, is)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		if b == nil || b.lostCredit() == 0 {
			continue
		}
		kind := kindOfLoss{b.rule.Unit, b.isHidden}
		if losses[kind] == nil {
			kinds = append(kinds, kind)
		}
		losses[kind] = append(losses[kind], b)
	}
	for _, kind := range kinds {
		effects = append(effects, sp.describeLosses(losses[kind]))
	}
	return effects, nil
}

// creditsAtRisk returns the balances that a draft may concern. A script that stores thousands of policies
// for single agents must not compare all balances each time.
func (sp *spending) creditsAtRisk(d *replica.Draft) []directory.Credit {
	if len(d.Names) == 1 {
		was, is := d.Earlier(d.Names[0]), d.Later(d.Names[0])
		isForOneAgent := func(p *ratelimit.Policy) bool {
			hasSharedLimit := p != nil && slices.ContainsFunc(p.Limits, isShared)
			return p == nil || d.Before.IsAgentsOwn(d.Tenant, p) && p.Envoy == nil && !hasSharedLimit
		}
		if isForOneAgent(was) && isForOneAgent(is) {
			return sp.replica.Directory.Credits(d.Tenant, sp.node.Spelling(d.Tenant, d.Names[0]))
		}
	}
	return sp.replica.Directory.Credits(d.Tenant, "")
}

// termsAround returns the terms of a balance's owner before and after a draft. continued is the result of
// Draft.ContinuedTerms.
func termsAround(
	d *replica.Draft, credit directory.Credit, continued map[*ratelimit.Assignment]*ratelimit.Assignment,
) (was, is creditTerms) {
	before, after := d.Before.Table(d.Tenant), d.After.Table(d.Tenant)
	if credit.IsShared() {
		termsIn := func(table *ratelimit.Table) (terms creditTerms) {
			if rule := table.Group(credit.Owner, credit.Limit); rule != nil {
				terms.rules = []*ratelimit.Rule{rule}
			}
			return terms
		}
		return termsIn(before), termsIn(after)
	}
	all := d.Before.Assignments(d.Tenant)
	a, kept := all.Of(credit.Owner), all.CreditOf(credit.Owner)
	earlier, _ := before.LookupWith(credit.Owner, a)
	later, _ := after.LookupWith(credit.Owner, cmp.Or(continued[a], a))
	return creditTerms{earlier.Plan.Rules, kept}, creditTerms{later.Plan.Rules, kept}
}

// describeLosses sums up losses of one kind and unit, and says how to avoid them.
func (sp *spending) describeLosses(losses []*balanceChange) wire.Effect {
	var sum int64
	for _, b := range losses {
		sum += min(b.lostCredit(), math.MaxInt64-sum)
	}
	largest := slices.MaxFunc(losses, func(a, b *balanceChange) int { return cmp.Compare(a.lostCredit(), b.lostCredit()) })
	customers := "1 customer has"
	if len(losses) > 1 {
		customers = fmt.Sprintf("%d customers have", len(losses))
	}
	rule := largest.rule
	e := effectf(wire.EffectTakesCredit, largest.owner,
		"The change takes %s that %s bought: the balance of %s would fall from %s to %s. To give less starting credit only to new "+
			"customers, store a second plan, and assign them to it. An assignment keeps what a customer has bought.",
		sp.text(rule, sum), customers, largest.owner, sp.text(rule, largest.before), sp.text(rule, largest.after))
	if largest.isHidden {
		e.Text = fmt.Sprintf("The change hides %s that %s bought: %s has %s in the limit %s, which would no longer apply to it. "+
			"Keep that limit, or first assign the customers to a plan with a prepaid limit: clawd agents assign moves their balances.",
			sp.text(rule, sum), customers, largest.owner, sp.text(rule, largest.before), rule.Label)
	}
	e.Amount = moneyOf(rule, sum)
	return e
}

// refuseTakenCredit returns an error if some effects take bought credit, and the request does not confirm that.
func refuseTakenCredit(ctx context.Context, effects []wire.Effect) error {
	var texts []string
	for i := range effects {
		if effects[i].Kind == wire.EffectTakesCredit {
			texts = append(texts, effects[i].Text)
		}
	}
	if len(texts) == 0 || api.MayTakeCredit(ctx) {
		return nil
	}
	return fmt.Errorf("%w. %s If you intend the loss, add --take-credit to the command, or send the header %s: %s",
		api.ErrTakesCredit, strings.Join(texts, " "), wire.HeaderConfirm, wire.ConfirmCredit)
}

// keepsBoughtCredit is refuseTakenCredit for an edit without a preview. It may read many balances, so it
// runs before the edit locks the node. It leaves it to that edit to report any other error.
func (s *Admin) keepsBoughtCredit(ctx context.Context, tenant string, e replica.Edit, check func(*replica.Draft) error) error {
	if api.MayTakeCredit(ctx) || len(s.replica.Buckets.TopUps.Buckets(tenant)) == 0 {
		return nil
	}
	d, err := s.replica.Config.DraftPolicies(s.node.Now(), tenant, e)
	if isValid := err == nil && check(d) == nil; !isValid {
		return nil
	}
	effects, err := s.spendingOf(tenant).takenCredit(ctx, d)
	return cmp.Or(err, refuseTakenCredit(ctx, effects))
}

// creditAfterAssignment names the bought credit that an assignment hides or takes, and the debts that it causes.
func (sp *spending) creditAfterAssignment(agent string, before, after *ratelimit.Assignment) (effects []wire.Effect) {
	earlier, _ := sp.Table.LookupWith(agent, before)
	later, _ := sp.Table.LookupWith(agent, after)
	for _, rule := range earlier.Plan.Rules {
		if !rule.Prepaid() || rule.Scope != ratelimit.ScopeAgent {
			continue
		}
		was, is := creditTerms{earlier.Plan.Rules, before.Credit()}, creditTerms{later.Plan.Rules, after.Credit()}
		b, err := sp.compareBalance(agent, rule, was, is)
		if err != nil { // The assignment is stored, so a failed read must not look as if it had no effect.
			effects = append(effects, effectf(wire.EffectNotShown, agent, "The node cannot read the prepaid balance of %s.", agent))
		} else if b != nil && b.lostCredit() > 0 {
			effects = append(effects, sp.describeAssignedLoss(b))
		}
	}
	return effects
}

func (sp *spending) describeAssignedLoss(b *balanceChange) (e wire.Effect) {
	const cause = "An own amount replaces all starting credit, also the part that is spent; to give credit, use clawd budget top-up."
	amount := b.lostCredit()
	switch {
	case b.isHidden:
		e = effectf(wire.EffectTakesCredit, b.owner, "%s cannot spend %s that it has bought, because its new policy lacks the prepaid limit %q. "+
			"The balance returns with a policy that has the limit.", b.owner, sp.text(b.rule, amount), b.rule.Name)
	case b.after < 0:
		amount = -b.after
		e = effectf(wire.EffectCausesDebt, b.owner, "%s now owes %s in the limit %q, and its next top-ups repay that debt. %s",
			b.owner, sp.text(b.rule, amount), b.rule.Name, cause)
	default:
		e = effectf(wire.EffectTakesCredit, b.owner, "%s loses %s that it has bought: its balance in the limit %q falls from %s to %s. %s",
			b.owner, sp.text(b.rule, amount), b.rule.Name, sp.text(b.rule, b.before), sp.text(b.rule, b.after), cause)
	}
	e.Amount = moneyOf(b.rule, amount)
	return e
}

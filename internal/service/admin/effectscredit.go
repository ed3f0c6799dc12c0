package admin

import (
	"fmt"
	"math"
	"slices"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// This file finds what a change does to prepaid balances. The size of a prepaid limit is only the
// credit with which each agent starts, and is often 0. What customers have paid for is in top-ups.

// endsPrepaid adds the effect of removing a prepaid limit from the policy with a name.
func (c *comparison) endsPrepaid(name string, was *ratelimit.Rule) error {
	holders, sum, err := c.balancesUnder(was)
	if err != nil {
		return err
	}
	held := ""
	switch {
	case holders == 1:
		held = fmt.Sprintf(" A balance of %s with top-ups is left in it, which returns only with the limit.", c.text(was, sum))
	case holders > 1:
		held = fmt.Sprintf(" %d balances with top-ups are left in it, %s in all, which return only with the limit.", holders, c.text(was, sum))
	}
	e := wire.Effect{Kind: wire.EffectLimitEnds, Owner: name, Lifts: true}
	if holders > 0 {
		e.Amount = moneyOf(was, sum)
	}
	c.add(e, "%s loses the prepaid limit %q, which starts with %s.%s", name, was.Name, c.text(was, was.Size), held)
	return nil
}

// balancesUnder adds up the positive balances that a prepaid limit has before the change: that of its
// group, or those of the agents that have received a top-up.
func (c *comparison) balancesUnder(limit *ratelimit.Rule) (holders int, sum int64, err error) {
	for _, credit := range c.replica.Directory.Credits(c.Tenant, "") {
		rule := limit
		if limit.Scope != ratelimit.ScopeGroup {
			applied, _ := c.before.Lookup(credit.Owner)
			rule = successorOf(limit, applied.Plan.Rules) // with the agent's own amount
		}
		if rule == nil || rule.Policy != limit.Policy || !credit.IsOf(rule) {
			continue
		}
		_, left, err := c.measure(credit.Owner, rule)
		if err != nil {
			return 0, 0, err
		}
		if left > 0 {
			holders++
			sum += min(left, math.MaxInt64-sum)
		}
	}
	return holders, sum, nil
}

// destroyedCredit names the prepaid balances that are smaller after the deletion of an agent. These
// include the balances of earlier plans, which the agent would have found on its return.
func (sp *spending) destroyedCredit(agent string, rules []*ratelimit.Rule) (effects []wire.Effect, err error) {
	q := ratelimit.Request{Tenant: sp.Tenant, Agent: agent}
	all := sp.replica.Buckets.Policies().Assignments(sp.Tenant)
	parked := all.Of(agent).ParkedCredit()
	for _, rule := range slices.Concat(rules, parked) {
		if !rule.Prepaid() {
			continue
		}
		state, err := sp.replica.Buckets.SettledBudget(sp.node.Now(), &q, rule)
		if err != nil {
			return nil, err
		}
		balance := state.Left + state.Held
		if slices.Contains(parked, rule) {
			balance += rule.Unit.Amount(all.CreditOf(agent).Of(rule.Key).Amount)
		}
		if balance <= rule.Size {
			continue
		}
		e := effectf(wire.EffectDestroysCredit, agent, "%s loses its prepaid balance of %s in the limit %q, and begins again with %s.",
			agent, sp.text(rule, balance), rule.Name, sp.text(rule, rule.Size))
		e.Amount = moneyOf(rule, balance)
		effects = append(effects, e)
	}
	unused, err := sp.creditWithoutLimit(agent, slices.Concat(rules, parked))
	return append(effects, unused...), err
}

// creditWithoutLimit names the unspent top-ups of an agent in prepaid limits that are not among
// rules, because their policy was deleted or edited. The unit has gone with the limit, so the text
// has no amount.
func (sp *spending) creditWithoutLimit(agent string, rules []*ratelimit.Rule) (effects []wire.Effect, err error) {
	for _, credit := range sp.replica.Directory.Credits(sp.Tenant, agent) {
		if slices.ContainsFunc(rules, credit.IsOf) {
			continue
		}
		isLeft, err := sp.replica.Directory.HasUnspentTopUps(credit)
		if err != nil {
			return nil, err
		}
		if isLeft {
			effects = append(effects, effectf(wire.EffectDestroysCredit, agent,
				"%s loses its prepaid balance in the limit %q, which its policy no longer has. To see the amount, restore that limit first.",
				agent, credit.Limit))
		}
	}
	return effects, nil
}

package ratelimit

import "slices"

// A prepaid balance is its starting credit plus its top-ups, less all that was ever spent. A plan
// with less starting credit would therefore make the customer repay a trial from its purchases.
// Keeping the whole starting credit would instead give away what the trial has left.
//
// So the starting credit counts as spent first, and the agent keeps the spent part of it. Suppose
// that a trial has $100, and that the customer spends $30 and buys $20. Under a plan without starting
// credit, it keeps $30, and has $30 + $20 - $30 = $20 left.
//
// That amount differs for each agent. The stored assignment has it in Sum.Credit, but a node takes
// it out before agents with equal terms share their Assignment.

// Kept is the least starting credit of one prepaid limit of an agent.
type Kept struct {
	Key string // in the keys of the limit's buckets
	Override
	IsParked bool // the agent's policy lacks the limit
}

// KeptCredit has the starting credit that one agent keeps of earlier policies.
type KeptCredit []Kept

// Of returns the credit of a sum, which may be zero.
func (k KeptCredit) Of(key string) Kept {
	if i := slices.IndexFunc(k, func(one Kept) bool { return one.Key == key }); i >= 0 {
		return k[i]
	}
	return Kept{}
}

// For returns the credit that counts for a prepaid rule, in the rule's amounts. Credit is parked, and
// does not count, while the agent's policy lacks its limit. Credit in another unit, such as tokens for a
// limit of money, does not count either.
func (k KeptCredit) For(rule *Rule) int64 {
	kept := k.Of(rule.Key)
	if kept.IsParked || kept.Unit != rule.Unit {
		return 0
	}
	return kept.Unit.Amount(kept.Amount)
}

// Credit returns what TakeCredit would remove. a may be nil.
func (a *Assignment) Credit() KeptCredit {
	if a == nil {
		return nil
	}
	return a.clone().TakeCredit()
}

// eachSum calls fn with all sums of the assignment, and stores its changes.
func (a *Assignment) eachSum(fn func(sum *Sum, isParked bool)) {
	for name, sum := range a.Sums {
		fn(&sum, false)
		a.Sums[name] = sum
	}
	for i := range a.Parked {
		fn(&a.Parked[i].Sum, true)
	}
}

// TakeCredit removes the kept credit from an assignment that is not shared yet, and returns it.
func (a *Assignment) TakeCredit() (kept KeptCredit) {
	a.eachSum(func(sum *Sum, isParked bool) {
		if sum.Credit.Amount > 0 {
			kept = append(kept, Kept{sum.Key, sum.Credit, isParked})
		}
		sum.Credit = Override{}
	})
	return kept
}

// WithCredit is the reverse of TakeCredit. It does not change a, which may be nil without credit.
func (a *Assignment) WithCredit(kept KeptCredit) *Assignment {
	if len(kept) == 0 {
		return a
	}
	whole := a.clone()
	whole.eachSum(func(sum *Sum, isParked bool) {
		if one := kept.Of(sum.Key); one.IsParked == isParked {
			sum.Credit = one.Override
		}
	})
	return whole
}

// replacesCredit reports whether an assignment states an own amount of a prepaid limit, or withdraws
// it under the same policy. Both are meant to change the balance.
func (a *Assignment) replacesCredit(s *LimitSpec, replaced *Assignment) bool {
	_, hasOwn := a.overrideOf(s)
	_, hadOwn := replaced.overrideOf(s)
	return hasOwn || hadOwn && replaced.Policy == a.Policy
}

// keptCredit returns what an agent keeps of a prepaid limit whose next form begins with an amount.
// Credit that was kept once stays, also the unspent credit that release 0.9.0 has kept.
func (ch *Change) keptCredit(earlier *LimitSpec, next Quantity) Override {
	var amount Quantity
	if had := ch.Replaced.Credit().Of(earlier.key()); had.Unit == earlier.Unit {
		amount = had.Amount
	}
	if earlier.Capacity > max(amount, next) {
		unit := earlier.Unit
		spent := min(ch.Spent(earlier.key()), unit.Amount(earlier.Capacity))
		if unit != Money {
			spent = (spent + Token - 1) / Token * Token
		}
		if unit.Quantity(spent) > max(amount, next) {
			amount = unit.Quantity(spent)
		}
	}
	if amount == 0 {
		return Override{}
	}
	return Override{earlier.Unit, amount}
}

// ParkedCredit returns the prepaid limits that the agent's policy lacks at present, without starting
// credit. a may be nil.
func (a *Assignment) ParkedCredit() (rules []*Rule) {
	if a == nil {
		return nil
	}
	for _, budget := range a.Parked {
		if budget.Limit.Prepaid {
			budget.Limit.setSum(budget.Sum)
			rules = append(rules, newRule(&Policy{Name: a.Policy}, &budget.Limit, ScopeAgent))
		}
	}
	return rules
}

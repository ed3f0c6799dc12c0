package escrow

import (
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/ratelimit"
)

// A budget is paused while it has been strict in this period, but its policy is now eventual or
// deleted. Calls then spend no rights. Each node keeps its account, and pays for those calls when
// the budget becomes strict again. The invariant is that the nodes then have no more rights than
// is left of the budget.
//
// Suppose that A, B and C have rights to 300, 200 and 100 tokens of a budget of 900 when it is
// paused, and that agents consume another 300 during the pause. Half of the 600 is gone, so each
// node halves its rights, to 150, 100 and 50. If the nodes kept them, the period would admit
// 1,200. resume has this rule, and its variants for debt, refunds and rollover.
//
// A node may also have to hand a paused budget to another node, with some or all of its
// entitlements, which are its parts of all budgets; see rights.Handover. Without a strict policy,
// it does not know the size of the budget. So givenOf and reduction compute bounds that hold for
// every size.
//
// The file uses these terms:
//
//   - Rights are the tokens of a strict limit that a node may spend without asking another node.
//   - An eventual limit is one that each node enforces from the consumption that it has heard of.
//   - The rollover is the unused amount that a budget takes over from earlier periods.
//   - The allowance is a node's account of a budget: its part, plus what it has received, minus
//     what it has given and used. Carried is what the rollover has moved into it.
//   - A hold reserves an amount for a call whose cost is not known yet. Its rest is the amount that
//     the call has not used.

// hugeBudget is larger than any budget with its top-ups.
const hugeBudget = 1 << 62

// dividePaused removes from the allowance what goes to the recipient of some entitlements, and
// returns it. split tells how the kept and the given entitlements divide any amount.
func (s *Account) dividePaused(split func(int64) rights.Split) rights.Balance {
	left := s.allowance.Left(0)
	// left is the allowance without the node's part, and may have either sign. givenOf is 0 for a
	// negative amount, so only one of the two terms counts.
	given := s.givenOf(left, split) - s.givenOf(-left, split)
	carried := s.givenOf(s.allowance.Carried, split)
	s.allowance.Inherit(rights.Balance{Beyond: carried - given, Carried: -carried})
	return rights.Balance{Beyond: given - carried, Carried: carried}
}

// givenOf returns the piece of an amount that goes with the given entitlements. It splits the
// amount as the entitlements would split the smallest budget that covers it. No part shrinks when a
// budget grows, so the real budget covers the piece of each node, too.
func (s *Account) givenOf(amount int64, split func(int64) rights.Split) int64 {
	if amount <= 0 {
		return 0
	}
	low, high := int64(0), hugeBudget/s.unit
	for low < high {
		middle := low + (high-low)/2
		if parts := split(middle * s.unit); parts.Kept >= amount-parts.Given {
			high = middle
		} else {
			low = middle + 1
		}
	}
	return min(split(low*s.unit).Given, amount)
}

// reduction bounds how much entitlements lose when a budget of any size and unit shrinks by an
// amount.
//
// Suppose that a node has one of three entitlements, and that the budget shrinks by 10 tokens.
// Three full rounds cost the node 3 tokens, and the tenth token may be its own, so the bounds are 3
// and 4.
func (s *Account) reduction(entitlements rights.Entitlements, amount int64) (least, most int64) {
	for i, entitlement := range entitlements {
		if entitlement.Of <= 0 || !entitlements[i:i+1].Cover(s.start) {
			continue
		}
		// The tokens of a budget are dealt in turn to Of positions. Each full round costs an
		// entitlement one token, and an incomplete round costs it at most one.
		round := int64(entitlement.Of) * ratelimit.Token // one token for each entitlement
		each := amount / round * ratelimit.Token
		least += each
		most += each
		if amount%round != 0 {
			most += ratelimit.Token
		}
		if amount%ratelimit.Token != 0 { // one entitlement has the fraction of a token
			least -= ratelimit.Token
		}
	}
	return least, most
}

// Dormant reports whether the budget went from strict to deleted, and has stayed so. No call has
// then counted in it without rights, so the rest of a hold returns to the rights, as it would have
// before the pause.
func (s *Account) Dormant() bool { return s.dormant }

// resume takes from the rights what was consumed while the budget was not strict. If holds have
// returned more than that, each node adds its part of the difference.
//
// pausedAt is the consumption when the pause began, and t.Spent is the present one. before is what
// was consumed before the budget was first strict. If before exceeds the size, nothing was left to
// divide, so a lower consumption adds no rights. Only an eventual limit keeps the unused rest of
// holds from returning to the rights at once, so only then is a lower consumption made up for.
// s.eventual is set if the budget had such a limit at some time in the pause.
func (s *Account) resume(t Terms) {
	hasShrunk := s.eventual && t.Spent < s.pausedAt
	s.paused = false
	s.dormant = false
	s.eventual = false
	size, left := t.budgetSize(), s.Left(0)
	switch {
	case hasShrunk && s.before <= size:
		s.allowance.Used -= s.shares.Part(s.start, s.pausedAt-t.Spent, s.unit, s.seed)
	case t.Policy.Rule.Budget.Rolls():
		// The whole remainder depends on earlier periods, so each node pays for its entitlements.
		s.allowance.Used += s.shares.Part(s.start, max(t.Spent-s.pausedAt, 0), s.unit, s.seed)
	case left < 0 && s.pausedAt < t.Spent && t.Spent <= size:
		// A debt shrinks by the same fraction as the rights below. Otherwise, the nodes together
		// would have less than is left, and the debt would swallow the rest of this node's holds.
		s.allowance.Used -= MulDiv(-left, t.Spent-s.pausedAt, size-s.pausedAt)
	case left <= 0:
	case t.Spent > s.pausedAt, s.before > size:
		// All nodes reduce their rights by the same fraction, so that together they have what is
		// left.
		s.allowance.Used += left - MulDiv(left, max(size-t.Spent, 0), size-s.pausedAt)
	}
}

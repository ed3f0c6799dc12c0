package escrow

import (
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/ratelimit"
)

// A budget is paused while it has been strict in this period, but its policy is now eventual or
// deleted. Calls then spend no rights. Each node keeps its account, and pays for those calls when
// the budget becomes strict again. The invariant is that the rights of all nodes, less their debts,
// are then no more than is left of the budget.
//
// Suppose that A, B and C have rights to 300, 200 and 100 tokens of a budget of 900 when it is
// paused, and that agents consume another 300 during the pause. Half of the 600 is gone, so each
// node halves its rights, to 150, 100 and 50. If the nodes kept them, the period would admit
// 1,200. resume has this rule, and its variants for debt, refunds and rollover.
//
// A node may also have to hand a paused budget to another node, with some or all of its
// entitlements; see rights.Handover. Without a strict policy, it does not know the size of the
// budget. So givenOf and reduction compute bounds that hold for every size.

// hugeBudget is larger than any budget with its top-ups.
const hugeBudget = 1 << 62

// dividePaused removes from the allowance what goes to the recipient of some entitlements, and
// returns it. split tells how the kept and the given entitlements divide any amount. The part
// itself moves with the entitlements.
//
// A balance changes an allowance by Beyond + Carried, where Beyond is all that is not rollover.
// This node inherits the negative of the result, so it loses exactly what the recipient gains.
// Suppose that it has carried 40 over, has used 100, and gives half of its entitlements away. left
// is −60, given is −30, and carried is 20. The result has Beyond −50 and Carried 20, and this node
// keeps the same amounts.
func (s *Account) dividePaused(split func(int64) rights.Split) rights.Balance {
	left := s.allowance.Left(0)
	// Left takes the node's part as its argument, so left is the allowance alone, and may have
	// either sign. givenOf is 0 for a negative amount, so only one of the two terms counts.
	given := s.givenOf(left, split) - s.givenOf(-left, split)
	carried := s.givenOf(s.allowance.Carried, split)
	s.allowance.Inherit(rights.Balance{Beyond: carried - given, Carried: -carried})
	return rights.Balance{Beyond: given - carried, Carried: carried}
}

// givenOf returns the piece of an amount that goes with the given entitlements. Any piece keeps the
// sum of the rights, but a wrong ratio could leave one node with more spending than its part, and
// so in debt.
//
// So givenOf searches for the smallest budget of which the kept and the given entitlements together
// have the amount, and splits the amount like that budget. If a node has used 100, and gives one of
// its two thirds away, that budget is about 150, and the piece is 50. No part shrinks when a budget
// grows by whole units. So if the real budget has covered the amount, it covers the piece of each
// node, too.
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
		// The fraction of a token goes to one position, which can thus gain when the budget
		// shrinks: 11 tokens are dealt as 4, 4 and 3, but 10.5 tokens as 4.5, 3 and 3.
		if amount%ratelimit.Token != 0 {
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
// Three readings of what all nodes have consumed in the period decide that. Each includes the
// earlier ones, unless tokens have returned in between:
//
//   - s.before was read when the budget was first strict, or was last divided again. The nodes'
//     parts add up to size − s.before, or to 0 if that is negative.
//   - s.pausedAt was read when the pause began. If the nodes' rights were size − s.pausedAt then,
//     they must become size − t.Spent.
//   - t.Spent is the present reading.
//
// s.eventual is set if the budget had an eventual limit at some time in the pause. The rest of a
// hold then lowers t.Spent, but returns to no node's rights. Without such a limit, the budget was
// dormant, and the rests have returned already. A lower t.Spent then adds nothing.
func (s *Account) resume(t Terms) {
	hasShrunk := s.eventual && t.Spent < s.pausedAt
	isUntouched := s.dormant && t.Spent <= s.pausedAt
	s.paused = false
	s.dormant = false
	s.eventual = false
	size, left := t.budgetSize(), s.Left(0) // left includes the part; a budget ignores the time 0
	switch {
	case hasShrunk && s.before <= size:
		// If a hold of 90 was cancelled under the eventual limit, each of three nodes adds 30. That
		// would be wrong with a size of 900 and 1,000 consumed before, because 910 still leave
		// nothing.
		s.allowance.Used -= s.shares.Part(s.start, s.pausedAt-t.Spent, s.unit, s.seed)
	case t.Policy.Rule.Budget.Rolls():
		// The nodes also have rights from earlier periods, so size − s.pausedAt is not their sum,
		// and the fraction below would be wrong. Each node pays its part of the consumption
		// instead, into debt if necessary. The parts add up to that consumption: of 300, three
		// nodes pay 100 each.
		s.allowance.Used += s.shares.Part(s.start, max(t.Spent-s.pausedAt, 0), s.unit, s.seed)
	case left < 0 && s.pausedAt < t.Spent && t.Spent <= size:
		// A debt shrinks by the same fraction as the rights below. Otherwise, the nodes together
		// would have less than is left, and the debt would swallow the rest of this node's holds.
		// If half of 600 is consumed, 400, 300 and −100 become 200, 150 and −50. The condition
		// keeps the fraction between 0 and 1, so a debt never turns into rights.
		s.allowance.Used -= MulDiv(-left, t.Spent-s.pausedAt, size-s.pausedAt)
	case isUntouched && t.Policy.Rule.Prepaid():
		// No call has counted, so the rights continue as if the balance had stayed strict. The case for
		// s.before > size below would take rights that a later top-up does not bring back: with a size
		// of 105 and 111 consumed before, a top-up of 25 raises the parts by only 19.
	case left <= 0:
		// The node has no rights to reduce. A debt stays whole here, which can only admit less.
	case t.Spent > s.pausedAt, s.before > size:
		// All nodes reduce their rights by the same fraction, so that together they have what is
		// left. had is the sum of their rights. MulDiv returns 0 unless its divisor is positive, so
		// a node loses all its rights if the nodes had none together.
		//
		// That also applies without new consumption if s.before exceeds the size. The parts are 0
		// then, and the nodes have only what has returned since s.before was read. Suppose that 300
		// were consumed before, and that A and B have since cancelled a hold of 75 each. If the
		// budget resumes with a size of 200, only 50 are left, so each keeps 25 of its 75.
		had := max(size, s.before) - s.pausedAt
		s.allowance.Used += left - min(left, MulDiv(left, max(size-t.Spent, 0), had))
	}
}

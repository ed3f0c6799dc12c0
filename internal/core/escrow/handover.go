package escrow

import (
	"github.com/openclaw/clawd/internal/core/rights"
)

// A node that stops, or that has more than its share, hands entitlements to another node. An
// entitlement is a part of every budget; rights.Handover has the protocol. This file computes the
// balance that goes with the entitlements for one budget, and adds it at the recipient. The
// invariant is that the recipient gains no more than the giver has lost. In one case, that holds
// only once the rights can be spent again; see differsOnlyInReading.
//
// The difficulty is that each node divides the budget minus its own reading of what was consumed
// before the budget became strict, and two readings can differ. So the balance of a strict budget
// refers to the entitlements' part of the whole budget, on which both nodes agree.
//
// Suppose that three nodes share a budget of 900. A has read 300, so its part is 200. It has spent
// 40, and has 160 left. Its entitlement has 300 of the whole budget, so its balance is −140. B has
// read 330, so the entitlement adds only 190 to B's part. Inherit adds the difference of 110 to the
// balance, and B gains 190 − 30 = 160. If A had just sent the −40 that it has spent, B would have
// gained 150, and with a lower reading than A's, it would have gained too much.
//
// These details matter below:
//
//   - s.before is this node's reading, 300 for A. A Basis tells the recipient the giver's reading.
//     Releases up to 0.8.0 send no Basis.
//   - Beyond is the amount of a balance, −140 in the example. The recipient adds it to the part
//     that the entitlements give it. A balance refers to an amount if the entitlements' part of
//     that amount, plus the balance, is what the giver has lost: −140 refers to 900, and −40 to
//     600. The rollover in a balance, Carried, is added as well, and needs no correction.
//   - portion is what some entitlements have of an amount. Shares.Part is the same for all
//     entitlements of a node. Both take s.start, s.unit and s.seed, which name the period and fix
//     the rounding.
//   - s.pausedAt is the consumption when a pause of the budget began. The size of a paused budget
//     is unknown, so portion cannot be used. reduction gives the least and the most that the
//     entitlements lose when a budget of any size shrinks by an amount.

// Cede empties the account of a budget whose entitlements this node hands over, and returns its
// balance. earlier are the node's shares before the handover. held is the amount in open holds,
// whose unused rest will return to this node. Those rights stay spent here.
//
// The allowance supplies a balance that refers to this node's part, −40 in the example. Cede makes
// it refer to the entitlements' portion of the whole budget.
func (s *Account) Cede(t Terms, w *rights.Handover, earlier *rights.Shares, held int64) rights.Balance {
	b := s.allowance.Cede(held)
	b.Basis = s.basis(t)
	if !t.Policy.Strict {
		// The size of the budget is unknown, so assume the most that s.before can take from the
		// part. A reading of 300 takes 100 from one of three entitlements, which also gives −140.
		// That is for a recipient that ignores the Basis, and so takes every balance as referring
		// to the whole budget. Inherit reads the Basis, and undoes this step.
		_, most := s.reduction(w.Entitlements, s.before)
		b.Beyond -= most
		return b
	}
	// In the example, −40 + 200 − 300 = −140. The portion of 300 plus that balance is the 160 that
	// A had left.
	size := t.budgetSize()
	b.Beyond += earlier.Part(s.start, size-s.before, s.unit, s.seed) - s.portion(w.Entitlements, size)
	return b
}

// GiveEntitlements is Cede for a running node that gives only some of its entitlements away. kept
// are the node's shares without those entitlements.
//
// Suppose that A has two of the three entitlements in the example, so that its part is 400. It has
// used 40, has 360 left, and gives one entitlement away. Either way, the balance is −120, so the
// portion of 300 plus the balance is the 180 that A loses:
//
//   - Under a strict budget, Divide takes half of the 360 from A, and returns 180. The balance is
//     180 − 300.
//   - Under a paused one, A does not know its part. dividePaused takes half of the −40 from the
//     allowance, and returns −20. That refers to 600, and is corrected as in Cede: −20 − 100.
func (s *Account) GiveEntitlements(t Terms, kept *rights.Shares, entitlements rights.Entitlements) (b rights.Balance) {
	split := func(amount int64) rights.Split {
		return rights.Split{Kept: kept.Part(s.start, amount, s.unit, s.seed), Given: s.portion(entitlements, amount)}
	}
	if t.Policy.Strict {
		size := t.budgetSize()
		b = s.allowance.Divide(split(size-s.before), split(t.Policy.Rule.Budget.Rollover()), s.unit)
		b.Beyond -= s.portion(entitlements, size)
	} else {
		b = s.dividePaused(split)
		_, most := s.reduction(entitlements, s.before)
		b.Beyond -= most
	}
	b.Basis = s.basis(t)
	return b
}

func (s *Account) basis(t Terms) *rights.Basis {
	basis := &rights.Basis{Before: s.before, Unit: s.unit}
	if !t.Policy.Strict {
		basis.Paused = true
		basis.PausedAt = s.pausedAt
	}
	return basis
}

// Inherit adds the result of another node's Cede or GiveEntitlements. had are the shares of this
// node without the new entitlements.
//
// The balance refers to the budget minus some reading, which the code calls subtracted. But this
// node divides the budget minus s.before. So it gains what the giver has lost if it adds this
// correction:
//
//	portion(size − subtracted) − portion(size − s.before)
//
// If the budget is paused here, the size is unknown, and Inherit takes the lower bound of that
// difference. Suppose that the budget of the example is paused on both nodes. A sends −140, and
// Inherit restores the −40, which refers to A's reading of 300:
//
//   - If B has read 330, the entitlement adds 190 to its part, and the correction is 10. B gains
//     190 − 40 + 10 = 160.
//   - If B has read 270, the entitlement adds 210, and the correction is −10. B gains 160, too.
//   - If B has read 331, the entitlement adds 189 or 190, depending on the size. The correction is
//     10, so B may gain a token too few, but never one too many.
func (s *Account) Inherit(t Terms, had *rights.Shares, entitlements rights.Entitlements, b rights.Balance) {
	// A node that has no part even of a huge budget has no entitlements for this period. Its part
	// is 0 under any reading, so it can adopt the giver's reading without gaining rights.
	if b.Basis != nil && had.Part(s.start, hugeBudget, 1, s.seed) == 0 {
		s.adopt(t, b.Basis)
	}
	// subtracted is 0 for a strict giver, whose balance refers to the whole budget. A paused giver
	// has deducted the most that its reading can take from the entitlements. Undo that, so that the
	// balance refers to the budget minus that reading.
	var subtracted int64
	if b.Basis != nil && b.Basis.Paused {
		subtracted = b.Basis.Before
		_, most := s.reduction(entitlements, subtracted)
		b.Beyond += most
	}
	switch {
	// This is the only case without the correction, because resume makes up for the difference.
	case !t.Policy.Strict && s.differsOnlyInReading(b.Basis):
	case t.Policy.Strict:
		size := t.budgetSize()
		b.Beyond += s.portion(entitlements, size-subtracted) - s.portion(entitlements, size-s.before)
	// The budget is paused here. The correction is positive if this node has the greater reading,
	// and negative otherwise, so its lower bound is least in one case, and −most in the other.
	case s.before >= subtracted:
		least, _ := s.reduction(entitlements, s.before-subtracted)
		b.Beyond += least
	default:
		_, most := s.reduction(entitlements, subtracted-s.before)
		b.Beyond -= most
	}
	s.allowance.Inherit(b)
}

// differsOnlyInReading reports whether both nodes have paused a budget at the very reading by which
// they divide it. That happens when the nodes divide a budget again while it is not strict. Calls
// go on between their readings, so these differ.
//
// An entitlement then has different parts on the two nodes, but the same worth. Nobody spends
// rights during the pause, and when it ends, resume scales each node's rights from what its own
// pausedAt left to what is left at that time. Suppose that A has read 150 and B 180 of a budget of
// 900, which resumes with 300 consumed. One of three entitlements is worth 250 × 600/750 = 200 at
// A, and 240 × 600/720 = 200 at B. If B had added the correction of 10, it would get 208.
func (s *Account) differsOnlyInReading(other *rights.Basis) bool {
	isOwnReading := s.paused && s.before == s.pausedAt
	return isOwnReading && other != nil && other.Paused && other.Before == other.PausedAt
}

// adopt makes a node without entitlements divide a budget as their giver has. Nothing is rounded
// between nodes with the same basis.
func (s *Account) adopt(t Terms, basis *rights.Basis) {
	s.before = basis.Before
	if t.Policy.Strict {
		return
	}
	if basis.Unit > 0 {
		s.unit = basis.Unit
	}
	if basis.Paused {
		s.pausedAt = basis.PausedAt
	}
}

// Shortfall returns the tokens that were missing in the capacity that this node has just released.
// It concerns a refilling limit, whose capacity moves when the set of nodes changes. The nodes that
// gain the capacity get it full, and then each pays its part of the shortfall with Deduct.
func (s *Account) Shortfall() int64 { return s.shares.Shortfall(&s.bucket) }

// Deduct charges this node's part of the shortfalls of other nodes.
func (s *Account) Deduct(t Terms, mono int64, h *rights.Transition, missing int64) {
	s.Charge(mono, h.Deduction(missing, &t.Policy.Limit, s.unit, s.seed))
}

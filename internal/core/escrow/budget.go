package escrow

import (
	"github.com/openclaw/clawd/internal/core/rights"
)

// A budget can become strict in the middle of a period, when agents have already consumed some of
// it without rights. The nodes then divide only what is left. Suppose that agents have spent 300
// of 900 tokens. A, B and C each get 200. With parts of 300, the period would admit 1,200.
//
// The invariant is that every consumed token is either subtracted before the budget is divided, in
// the field before, or paid from the rights of a node. A new division, which an operator asks for,
// starts again in the same way. paused.go has the case of a budget that stops being strict for a
// while.
//
// Each node sets that field from the rows that it has. If some of the 300 have not arrived there
// yet, its part is too large by its share of them. The caller also denies what the rows do not
// allow, so that part admits nothing beyond the budget once the rows are complete.
//
// s.roster is the number of the division to which the account belongs, and the part is
// rights.Closed while the node must not use the budget. t.Spent is the sum of the rows of all
// nodes.

// budgetRights is what a node knows of one period of a strict budget, beside its allowance of
// rights.
type budgetRights struct {
	start  int64 // of the period, unix ms
	before int64 // consumed before the budget was first strict; the nodes divide the rest

	paused   bool  // the budget is not strict at present
	pausedAt int64 // consumed until then
	dormant  bool  // no limit has counted here since, so all open holds have spent rights
	eventual bool  // a limit that is not strict has counted here since, so no hold has returned its rest

	carryFlush uint64 // the flush that has the last move of rights from the period before

	owed owedRefunds
}

// OpenPaused returns the account of a budget that is not strict on this node at present, and of
// which the node has no record. The consumption so far goes into s.before, and resume charges only
// later consumption.
func OpenPaused(key string, t Terms) *Account {
	s := empty(key, t.Policy)
	s.kind = Periodic
	s.before = t.Spent
	s.paused = true
	s.pausedAt = t.Spent
	return s
}

// Pause notes the consumption at which a budget has ceased to be strict.
//
// The caller calls it at each change of the policy while the budget is not strict. Without a rule,
// the limit is deleted and no call counts in it. With a rule, it is eventual: calls count, but
// spend no rights. The budget is dormant only if it went from strict to deleted, and has stayed so.
// The rest of a hold returns to the rights of a dormant budget at once, and to those of an eventual
// one only in resume.
//
// resume runs when the budget is strict again. It takes the consumption since pausedAt from the
// rights. If that is negative and the budget was eventual, resume adds it to the rights instead.
func (s *Account) Pause(t Terms) {
	hasLimit := t.Policy.Rule != nil
	s.dormant = s.kind == Periodic && !hasLimit && (s.dormant || !s.paused)
	if s.kind == Periodic && !s.paused {
		s.paused = true
		s.pausedAt = t.Spent
	}
	if s.kind == Periodic && hasLimit && !s.eventual {
		s.eventual = true
		// A node that has paused before it knew of a refund adds its part of that refund in resume.
		s.owed.forgive()
		// Suppose that the limit was deleted at a consumption of 300, and that a hold of 90 was
		// cancelled while it was dormant. The 90 have returned to the rights, and the rows show
		// 210. If pausedAt stayed 300, resume would return the 90 again.
		s.pausedAt = min(s.pausedAt, t.Spent)
	}
}

// Start returns the start of a budget's period, in unix ms.
func (s *Account) Start() int64 { return s.start }

// portion returns what entitlements have of an amount in this period.
func (s *Account) portion(entitlements rights.Entitlements, amount int64) int64 {
	return entitlements.Budget(s.start, amount, s.unit, s.seed)
}

// CountMissing adds consumption that the rows lack to what a new division has subtracted. The rows
// are too low while two nodes have each refunded the rest of the same hold. If they show 300 of
// 900, and n is 60, each of three nodes gets 180 instead of 200.
func (s *Account) CountMissing(t Terms, n int64) {
	s.before += n
	s.divideBudget(t)
}

// RollOver moves unused rights from the account of the earlier period to this one. whole is what
// that period leaves to all nodes, and this node moves at most its part of it. missing is how much
// of that part it lacks, because other nodes have those rights. The moved rights must not be spent
// before the given flush is durable.
//
// Suppose that three nodes may carry 90 over, and that this node has 20 left of the earlier period.
// Its part is 30, so moved is 20 and missing is 10. Carry charges the 20 to the earlier account, so
// the sum of the rights stays the same, and it counts earlier moves, so a second call moves at most
// the 10. While the budget is closed, the part is negative, and nothing moves.
func (s *Account) RollOver(earlier *Account, t Terms, whole int64, flush uint64) (moved, missing int64) {
	// The parts pay for s.before up to the size of the budget, and the rollover pays for the
	// excess. With a size of 900 and 1,000 consumed before, a rollover of 300 leaves 200.
	whole -= max(s.before-t.budgetSize(), 0)
	moved, missing = s.allowance.Carry(&earlier.allowance, earlier.part, s.shares.Budget(s.start, whole, s.unit, s.seed))
	if moved > 0 {
		s.carryFlush = flush
	}
	return moved, missing
}

// AwaitsFlush reports whether the last rollover is not on the disk yet, so that a crash would
// return its rights to the period before.
func (s *Account) AwaitsFlush(durable uint64) bool { return s.carryFlush > durable }

// FollowDivision voids the allowance if the nodes have divided the running periods again. They then
// divide the budget minus the recorded consumption.
//
// Each node counts as having spent what that consumption takes from its part, so that a refund can
// still return it. A node takes back at most what it counts as spent. Suppose that three nodes
// divide 900 tokens, of which 300 are consumed. Each then has 200 left and counts 100 as spent. A
// refund of the 300 returns 100 to each, so that they have 900 again, and no refund can give them
// more.
func (s *Account) FollowDivision(t Terms, shares *rights.Shares) {
	// ok is false while the nodes still change to the division. The budget is closed until then.
	if number, ok := shares.Division(); ok && number > s.roster {
		s.roster = number
		s.allowance = rights.Allowance{}
		s.owed = owedRefunds{} // The rows already have these refunds.
		s.before = t.Spent
		// The new parts already lack what was consumed in a pause, so resume must not charge that
		// again.
		s.pausedAt = t.Spent
		// A balance with only Used raises what a refund may return, and leaves the rights as they
		// are.
		s.allowance.Inherit(rights.Balance{Used: s.spentPart(t, shares)})
		s.keepDebt(t, shares)
	}
}

// keepDebt divides what was consumed beyond the budget before a new division. A part is never negative, so
// it cannot show that debt. If 120 of 90 are consumed, each of three nodes counts another 10 as spent. A refund
// can then return all 120, also after a top-up. With rollover, earlier periods pay for the excess.
func (s *Account) keepDebt(t Terms, shares *rights.Shares) {
	if t.Policy.Strict && !t.Policy.Rule.Budget.Rolls() && s.before > t.budgetSize() {
		s.allowance.Used += shares.Part(s.start, s.before-t.budgetSize(), s.unit, s.seed)
		s.before = t.budgetSize()
	}
}

// spentPart returns how much smaller this node's part is because of the consumption before the
// division: 300 − 200 = 100 in the example of FollowDivision. For a paused budget, it is the node's
// part of that consumption. Either way, the results of all nodes add up to at most s.before.
func (s *Account) spentPart(t Terms, shares *rights.Shares) int64 {
	if !t.Policy.Strict {
		return shares.Part(s.start, s.before, s.unit, s.seed) // The size of a paused budget is unknown.
	}
	size := t.budgetSize()
	return shares.Part(s.start, size, s.unit, s.seed) - shares.Part(s.start, size-s.before, s.unit, s.seed)
}

// divideBudget sets this node's part of a budget that is strict. It also ends a pause, but only
// once the part is open, because resume computes with the node's rights.
func (s *Account) divideBudget(t Terms) {
	s.FollowDivision(t, s.shares)
	s.part = s.shares.Budget(s.start, t.budgetSize()-s.before, s.unit, s.seed)
	if s.paused && s.part != rights.Closed {
		s.resume(t)
	}
}

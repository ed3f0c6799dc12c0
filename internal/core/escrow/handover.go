package escrow

import (
	"github.com/openclaw/clawd/internal/core/rights"
)

// Cede empties a budget for a will, and returns its balance. The rights for held stay spent.
func (s *Account) Cede(t Terms, w *rights.Will, earlier *rights.Shares, held int64) rights.Balance {
	b := s.stock.Cede(held)
	if !t.Policy.Strict {
		b.Beyond -= s.before
		return b
	}
	// What was consumed before the budget became strict reduces the part.
	size := t.budgetSize()
	b.Beyond += earlier.Part(s.start, size-s.before, s.unit, s.seed) - s.portion(w.Seats, size)
	return b
}

// GiveSeats is Cede for a gift of some seats, which the account's shares no longer contain.
func (s *Account) GiveSeats(t Terms, seats rights.Seats) rights.Balance {
	if !t.Policy.Strict {
		// The size of the budget is unknown, so both nodes count what this node has spent and carried over.
		return rights.Balance{Beyond: min(s.stock.Left(0), 0) - s.before - s.stock.Carried, Carried: s.stock.Carried}
	}
	size := t.budgetSize()
	split := func(amount int64) rights.Split {
		return rights.Split{Kept: s.shares.Part(s.start, amount, s.unit, s.seed), Given: s.portion(seats, amount)}
	}
	b := s.stock.Divide(split(size-s.before), split(t.Policy.Rule.Budget.Rollover()), s.unit)
	b.Beyond -= s.portion(seats, size)
	return b
}

// Inherit adds the result of another node's Cede or GiveSeats.
func (s *Account) Inherit(t Terms, seats rights.Seats, b rights.Balance) {
	if t.Policy.Strict { // The balance already lacks what the shares will subtract from the seats.
		size := t.budgetSize()
		b.Beyond += s.portion(seats, size) - s.portion(seats, size-s.before)
	}
	s.stock.Inherit(b)
}

// Shortfall returns the tokens that were missing in the capacity that this node has just released.
func (s *Account) Shortfall() int64 { return s.shares.Shortfall(&s.bucket) }

// Deduct charges this node's part of the shortfalls of other nodes.
func (s *Account) Deduct(t Terms, mono int64, h *rights.Handover, missing int64) {
	s.Charge(mono, h.Deduction(missing, &t.Policy.Limit, s.unit, s.seed))
}

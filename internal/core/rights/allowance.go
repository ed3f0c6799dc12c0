package rights

import (
	"math/bits"
	"slices"
)

// An allowance is what one node may spend of an amount that does not refill, such as the budget of
// one period. It is the node's part, plus what the node has received or carried over from the
// period before, minus what it has given and used. The invariant is that the allowances of all
// nodes never add up to more than is left of the budget.
//
// A budget does not refill, so tokens in a lost answer would be missing for the whole period, and
// tokens in a repeated answer would exceed it. An answer therefore has the total that its node has
// ever given to the asking node, which keeps the greatest total that it has seen.
//
// Suppose that A and B each have 100 tokens. B gives 30 to A, and the answer is lost. Later, B
// gives 20 more, and answers 50. A then has 150 and B has 50, however often either answer arrives.

// Allowance has the rights of one node to an amount that does not refill: the budget of one period,
// or the places of a limit of concurrency. The caller passes the node's part, from [Shares.Budget]
// or [Shares.Places].
type Allowance struct {
	Used      int64
	Carried   int64 // moved here from the period before
	Transfers []Transfer
}

// Transfer is what this node has ever given to another one and received from it.
type Transfer struct {
	Node            uint64
	Given, Received int64
}

func (s *Allowance) transfer(node uint64) *Transfer {
	for i := range s.Transfers {
		if s.Transfers[i].Node == node {
			return &s.Transfers[i]
		}
	}
	s.Transfers = append(s.Transfers, Transfer{Node: node})
	return &s.Transfers[len(s.Transfers)-1]
}

// Left returns what this node may spend; negative in debt.
func (s *Allowance) Left(part int64) int64 {
	left := part + s.Carried - s.Used
	for i := range s.Transfers {
		left += s.Transfers[i].Received - s.Transfers[i].Given
	}
	return left
}

// Take spends n if this node has it.
func (s *Allowance) Take(part, n int64) bool {
	if n < 0 || n > s.Left(part) {
		return false
	}
	s.Used += n
	return true
}

// Carry moves unused rights of the period before into this one, until this node has its part of
// the rollover. If three nodes may carry 90 tokens over, a node that ends the day with 50 carries
// 30. Carry returns what it has moved and what is still missing. Both allowances must be on disk
// before the moved rights are spent.
func (s *Allowance) Carry(from *Allowance, fromPart, rolloverPart int64) (moved, missing int64) {
	missing = rolloverPart - s.Carried
	moved = max(min(missing, from.Left(fromPart)), 0)
	from.Used += moved
	s.Carried += moved
	return moved, missing - moved
}

// Give gives a part of this node's rights to another node that needs some and wishes for more. It
// returns the total that this node ever gave to it. The allowance must be on disk before the answer
// leaves.
func (s *Allowance) Give(part int64, to uint64, need, wish int64) (total int64) {
	// The other node gets its need, and of its wish at most half of what then remains.
	n := portion(s.Left(part), need, wish)
	t := s.transfer(to)
	t.Given += n
	return t.Given
}

// Receive records the total that another node ever gave to this one.
func (s *Allowance) Receive(from uint64, total int64) {
	t := s.transfer(from)
	t.Received = max(t.Received, total)
}

// Transferred reports whether this node has given or received anything.
func (s *Allowance) Transferred() bool {
	return slices.ContainsFunc(s.Transfers, func(t Transfer) bool { return t.Given|t.Received != 0 })
}

// handovers is the node ID, which no real node has, under which an allowance records what it has
// handed over and taken over in handovers; see handover.go.
const handovers = 0

// Cede returns what the allowance has beside the node's part, and removes that amount, so that
// Left(0), the rights without any part, becomes 0. held is the amount in open holds whose unused
// rest will return to this node; it stays used here.
//
// In a handover, a node passes its part of a budget to another node, together with a Balance that
// corrects that part. The recipient gains the part plus Carried plus Beyond, where Beyond is what
// the node has received, minus what it has given and used. The balance's Used only says how much a
// refund may return.
//
// Suppose that the node has a part of 100, has carried 10 over, and has used 40, so that it has 70
// left. The balance has Beyond −40, Carried 10 and Used 40, and the recipient gains 100 − 40 + 10 =
// 70. If 30 of the 40 are held, the recipient still gains 70, but the balance has Used 10. The
// other 30 stay in s.Used, so only one of the two nodes can regain them.
func (s *Allowance) Cede(held int64) Balance {
	b := Balance{Beyond: s.Left(0) - s.Carried, Carried: s.Carried, Used: max(s.Used-held, 0)}
	s.Inherit(Balance{Beyond: -b.Beyond, Carried: -b.Carried, Used: -b.Used})
	return b
}

// Split is how a node's part of an amount is divided when the node gives a piece of that part
// away; see rebalancing.go.
type Split struct{ Kept, Given int64 }

// of returns amount × Given / (Kept + Given), rounded down. It is 0 for a negative amount.
func (s Split) of(amount int64) int64 {
	if s.Kept+s.Given <= 0 {
		return 0
	}
	hi, lo := bits.Mul64(uint64(max(amount, 0)), uint64(s.Given))
	result, _ := bits.Div64(hi, lo, uint64(s.Kept+s.Given))
	return int64(result)
}

// Divide removes from the allowance what goes to the recipient of a rebalancing, and returns it. In
// a rebalancing, a node gives away the piece budget.Given of its part, and the same fraction of
// what it has left, in multiples of unit. Carried plus Beyond of the result is that whole amount.
// Unlike the result of Cede, it is not a correction to the piece.
//
// Suppose that the node keeps 300 and gives 300 of a part of 600. It has 400 left, and Carried is
// 40. So given is 200, carried is 20, and the result has Beyond 180 and Carried 20. The node itself
// inherits Beyond 120 and Carried −20, and its part shrinks by 300. It then has 400 + 100 − 300 =
// 200 left, and has lost exactly the 200 of the result. A node in debt gives 0, and keeps its whole
// debt.
//
// carried cancels out of both sums. It only tells Carry how much of each node's part of the
// rollover has moved already. So it follows the ratio in which the two nodes split the greatest
// possible rollover, which is rounded differently from the budget.
func (s *Allowance) Divide(budget, rollover Split, unit int64) Balance {
	given := budget.of(s.Left(budget.Kept+budget.Given)) / unit * unit
	carried := rollover.of(s.Carried)
	s.Inherit(Balance{Beyond: budget.Given - given + carried, Carried: -carried})
	return Balance{Beyond: given - carried, Carried: carried}
}

// Inherit adds the balance of another node.
//
// The rights of this node change by b.Carried + b.Beyond. b.Used must not lower them, because
// Beyond already lacks that amount. So the transfer under the ID handovers records Beyond + Used.
// With Beyond −40 and Used 10, Left falls by 40: s.Used grows by 10, and the transfer gives 30
// away.
func (s *Allowance) Inherit(b Balance) {
	s.Carried += b.Carried
	s.Used += b.Used
	if b.Beyond+b.Used != 0 {
		t := s.transfer(handovers)
		net := t.Received - t.Given + b.Beyond + b.Used
		t.Received, t.Given = max(net, 0), max(-net, 0)
	}
}

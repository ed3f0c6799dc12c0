package rights

import (
	"cmp"
	"slices"
)

// This file chooses the entitlements that one node gives to another; see rebalancing.go. An
// entitlement is one position among Of, and gives that fraction of every budget. Whole entitlements
// may be too coarse. Suppose that A has three thirds, B has nothing, and there is no other node. A
// first gives one third. It then splits a third into two sixths and gives one of them, so that each
// node has half.
//
// The invariant is that the pieces of an entitlement have exactly its tokens in every budget,
// whatever the rounding. The tokens of a budget are dealt to the positions in turn, beginning at a
// position that depends on the budget; see partAt. Suppose that 10 tokens, numbered from 0, are
// dealt from position 0. Position 0 of 3 gets the tokens 0, 3, 6 and 9. Its pieces are position 0
// of 6, which gets 0 and 6, and position 3 of 6, which gets 3 and 9. The positions 0 and 1 of 6
// would not do: of a budget of 2 tokens, they would have both, where the entitlement has one.
//
// Each entitlement or piece is either given or kept. The floating-point fractions below only choose
// which, so their rounding cannot create tokens.
//
// An entitlement applies to the budgets whose period begins in its interval, from From to Until. So
// the file compares the two nodes in each interval separately.

const (
	// rounding is the tolerance for sums of fractions, such as three thirds.
	rounding = 1e-9
	// finestEntitlement bounds how far entitlements are split, and with that the size of a
	// declaration.
	finestEntitlement = 24
)

func (s Entitlement) size() float64 { return 1 / float64(s.Of) }

// split returns n pieces that together have exactly the tokens of an entitlement in every budget.
// They are the positions among n·Of that leave the remainder At when divided by Of, so each gets
// every nth token of the entitlement.
func (s Entitlement) split(n int) (pieces Entitlements) {
	for i := range n {
		piece := s
		piece.At += i * s.Of
		piece.Of *= n
		pieces = append(pieces, piece)
	}
	return pieces
}

// splitAmong returns the fewest pieces, but at least two, whose Of is a multiple of the number of
// nodes. For three nodes, a quarter becomes three twelfths. If those pieces would be finer than
// finestEntitlement, it returns halves, and if those would be too, the entitlement itself.
func (s Entitlement) splitAmong(nodes int) Entitlements {
	n := 1
	for s.Of*n%nodes != 0 {
		n++
	}
	for _, pieces := range []int{max(n, 2), 2} {
		if s.Of*pieces <= finestEntitlement {
			return s.split(pieces)
		}
	}
	return Entitlements{s}
}

// joined returns the same parts, with one entitlement for the same position in adjacent intervals.
// It does not undo a split.
func (s Entitlements) joined() (joined Entitlements) {
	position := func(a, b Entitlement) int {
		return cmp.Or(cmp.Compare(a.Roster, b.Roster), cmp.Compare(a.Of, b.Of), cmp.Compare(a.At, b.At))
	}
	for _, entitlement := range slices.SortedFunc(slices.Values(s), func(a, b Entitlement) int { return cmp.Or(position(a, b), cmp.Compare(a.From, b.From)) }) {
		if last := len(joined) - 1; last >= 0 && position(joined[last], entitlement) == 0 && joined[last].Until == entitlement.From {
			joined[last].Until = entitlement.Until
		} else {
			joined = append(joined, entitlement)
		}
	}
	return joined
}

// spread makes the parts of two nodes more equal. Each move reduces their difference, so
// rebalancings end.
type spread struct {
	giver, taker Entitlements // all that each has
	movable      Entitlements // of the giver
	nodes        int          // that should have equal parts
	maySplit     func(Entitlement) bool
}

// divide returns the movable entitlements that go to the taker, and the rest.
func (s *spread) divide() (given, kept Entitlements) {
	var bounds []int64
	for _, entitlement := range slices.Concat(s.giver, s.taker, s.movable) {
		bounds = append(bounds, entitlement.From, entitlement.Until)
	}
	slices.Sort(bounds)
	bounds = slices.Compact(bounds)
	for i := 1; i < len(bounds); i++ {
		if entitlements := s.movable.between(bounds[i-1], bounds[i]); len(entitlements) > 0 {
			goes, stays := s.divideInterval(entitlements)
			given = append(given, goes...)
			kept = append(kept, stays...)
		}
	}
	return given.joined(), kept.joined()
}

// divideInterval is divide for entitlements of one interval, in which the parts of both nodes are
// constant.
func (s *spread) divideInterval(entitlements Entitlements) (given, kept Entitlements) {
	rich, poor := s.giver.share(entitlements[0].From), s.taker.share(entitlements[0].From)
	fair := 1 / float64(s.nodes)
	// Several nodes may give at once, so each first offers only what it has beyond an equal part,
	// and no more than the taker lacks of one. Among three nodes, a giver with 2/3 owes 1/3 to a
	// taker with nothing, and 1/12 to a taker with 1/4. A move within due takes neither node past
	// an equal part, so their difference shrinks. If due is not positive, pick takes nothing.
	due := min(rich-fair, fair-poor)
	slices.SortStableFunc(entitlements, func(a, b Entitlement) int { return cmp.Compare(a.Of, b.Of) })
	if given, kept = entitlements.pick(due); len(given) > 0 {
		return given, kept
	}
	last := len(entitlements) - 1
	// A split is never undone, so a small imbalance is not worth one. It needs a giver with more
	// than half of the budgets, or a taker with less than 70 % of an equal part. Only the last
	// entitlement, which is the smallest, is split. If no piece fits either, it stays whole.
	isLopsided := rich > 0.5+rounding || poor < 0.7*fair
	if isLopsided && s.maySplit(entitlements[last]) {
		if given, kept = slices.Concat(entitlements[:last], entitlements[last].splitAmong(s.nodes)).pick(due); len(given) > 0 {
			return given, kept
		}
	}
	// Nothing fits into what is due. The smallest entitlement still moves if it is smaller than the
	// difference, because only then does the difference shrink. Among three nodes, a giver with
	// three sixths gives one to a taker with 1/4, and the difference falls from 1/4 to 1/12. A
	// giver with two quarters keeps them, or the two nodes would pass a quarter back and forth.
	if rich-poor > entitlements[last].size()+rounding {
		return entitlements[last:], entitlements[:last]
	}
	return nil, entitlements
}

// pick takes, in order, each entitlement that fits into what is left of a part, and also returns
// the rest.
func (s Entitlements) pick(part float64) (picked, rest Entitlements) {
	for _, entitlement := range s {
		if entitlement.size() <= part+rounding {
			picked = append(picked, entitlement)
			part -= entitlement.size()
		} else {
			rest = append(rest, entitlement)
		}
	}
	return picked, rest
}

package rights

import (
	"cmp"
	"slices"
)

// This file chooses the seats that one node gives to another; see gift.go. A seat is one position
// among Of, and gives that fraction of every budget. Whole seats may be too coarse. Suppose that A
// has three thirds, B has nothing, and there is no other node. A first gives one third. It then
// splits a third into two sixths and gives one of them, so that each node has half.
//
// The invariant is that the pieces of a seat have exactly its tokens in every budget, whatever the
// rounding. Of a budget of 10 tokens and with seed 0, position 0 of 3 has 4 tokens. Its pieces are
// the positions 0 and 3 of 6, with 2 tokens each. The positions 0 and 1 of 6 would not do: of a
// budget of 2 tokens, they would have both, where the seat has one.

const (
	rounding = 1e-9
	// finestSeat bounds how far seats are split, and with that the size of a statement.
	finestSeat = 24
)

func (s Seat) size() float64 { return 1 / float64(s.Of) }

// split returns equal pieces that together have exactly the units of a seat in every budget:
// partAt deals the units in turn, so a position in a larger circle gets every nth unit of the seat.
func (s Seat) split(n int) (pieces Seats) {
	for i := range n {
		piece := s
		piece.At += i * s.Of
		piece.Of *= n
		pieces = append(pieces, piece)
	}
	return pieces
}

// splitAmong returns pieces from which a number of nodes can get equal parts, or else halves.
func (s Seat) splitAmong(nodes int) Seats {
	n := 1
	for s.Of*n%nodes != 0 {
		n++
	}
	for _, pieces := range []int{max(n, 2), 2} {
		if s.Of*pieces <= finestSeat {
			return s.split(pieces)
		}
	}
	return Seats{s}
}

// joined returns the same parts, with one seat for adjacent intervals.
func (s Seats) joined() (joined Seats) {
	position := func(a, b Seat) int {
		return cmp.Or(cmp.Compare(a.Roster, b.Roster), cmp.Compare(a.Of, b.Of), cmp.Compare(a.At, b.At))
	}
	for _, seat := range slices.SortedFunc(slices.Values(s), func(a, b Seat) int { return cmp.Or(position(a, b), cmp.Compare(a.From, b.From)) }) {
		if last := len(joined) - 1; last >= 0 && position(joined[last], seat) == 0 && joined[last].Until == seat.From {
			joined[last].Until = seat.Until
		} else {
			joined = append(joined, seat)
		}
	}
	return joined
}

// spread makes the parts of two nodes more equal. Each move reduces their difference, so gifts end.
type spread struct {
	giver, taker Seats // all that each has
	movable      Seats // of the giver
	nodes        int   // that should have equal parts
	maySplit     func(Seat) bool
}

// divide returns the movable seats that go to the taker, and the rest.
func (s *spread) divide() (given, kept Seats) {
	var bounds []int64
	for _, seat := range slices.Concat(s.giver, s.taker, s.movable) {
		bounds = append(bounds, seat.From, seat.Until)
	}
	slices.Sort(bounds)
	bounds = slices.Compact(bounds)
	for i := 1; i < len(bounds); i++ {
		if seats := s.movable.between(bounds[i-1], bounds[i]); len(seats) > 0 {
			goes, stays := s.divideInterval(seats)
			given = append(given, goes...)
			kept = append(kept, stays...)
		}
	}
	return given.joined(), kept.joined()
}

// divideInterval is divide for seats of one interval, in which the parts of both nodes are
// constant.
func (s *spread) divideInterval(seats Seats) (given, kept Seats) {
	rich, poor := s.giver.share(seats[0].From), s.taker.share(seats[0].From)
	fair := 1 / float64(s.nodes)
	// Several nodes may give at once, so each first offers only what it has beyond an equal part.
	due := min(rich-fair, fair-poor)
	slices.SortStableFunc(seats, func(a, b Seat) int { return cmp.Compare(a.Of, b.Of) })
	if given, kept = seats.pick(due); len(given) > 0 {
		return given, kept
	}
	last := len(seats) - 1
	// Pieces are never joined again, so a small imbalance is not worth them.
	isLopsided := rich > 0.5+rounding || poor < 0.7*fair
	if isLopsided && s.maySplit(seats[last]) {
		if given, kept = slices.Concat(seats[:last], seats[last].splitAmong(s.nodes)).pick(due); len(given) > 0 {
			return given, kept
		}
	}
	if rich-poor > seats[last].size()+rounding {
		return seats[last:], seats[:last]
	}
	return nil, seats
}

// pick returns the first seats that together do not exceed a part, and the rest.
func (s Seats) pick(part float64) (picked, rest Seats) {
	for _, seat := range s {
		if seat.size() <= part+rounding {
			picked = append(picked, seat)
			part -= seat.size()
		} else {
			rest = append(rest, seat)
		}
	}
	return picked, rest
}

package rights

import (
	"cmp"
	"math"
	"slices"
)

// A node that stops hands its parts of the running budgets, its seats, to another node; see
// will.go. After a rolling restart, one node would thus have most of every budget. The others
// would have to ask it for each call, and a crash of that node would block most of the budget. A
// new node has no part either.
//
// So a running node gives seats to a member that has less. Such a handover is called a gift. It is
// a [Will] for some of the seats, and the receiver treats it like any other. The invariant is the
// same: the giver has lost the seats on its disk before one receiver gains them.
//
// The seats go with the same fraction of what the giver has left of each budget. Suppose that A
// has all seats, and 400 tokens left of a budget of 600. A gives B half of the seats, and 200
// tokens. If the seats brought their full 300, A would keep only 100, and would be in debt under
// every budget of which it has spent more than half.

// giftBit distinguishes the ID of a gift from the ID of a will, which is a term of its node. A
// gift ends no term, so its node can still accept the wills that name it.
const giftBit = 1 << 62

// share returns the part of the budgets whose period begins at start, from 0 to 1.
func (s Seats) share(start int64) (share float64) {
	for _, seat := range s {
		if seat.covers(start) {
			share += 1 / float64(seat.Of)
		}
	}
	return share
}

// Cover reports whether a seat is for the period that begins at start.
func (s Seats) Cover(start int64) bool {
	return slices.ContainsFunc(s, func(seat Seat) bool { return seat.covers(start) })
}

// surplus divides the seats that a node can give into those that are due to another node, and the
// rest.
func (r *Rosters) surplus(giver, taker *Statement) (given, kept Seats) {
	s := spread{
		giver: giver.allSeats(), taker: taker.allSeats(), movable: giver.Seats,
		nodes: len(r.newest().Nodes), maySplit: func(Seat) bool { return false },
	}
	if giver.Revision >= revisionOfSplits && len(giver.Rosters) > 0 {
		s.movable = slices.Concat(giver.rosterSeats().between(math.MinInt64, giver.lastFrom()), giver.Seats)
		s.maySplit = r.isNeeded(giver.Horizon)
	}
	return s.divide()
}

// isNeeded returns a test for the seats in which a running period may begin.
func (r *Rosters) isNeeded(horizon int64) func(Seat) bool {
	starts := r.starts()
	return func(s Seat) bool { return s.need(starts, horizon) > 0 }
}

func (s *Statement) lastFrom() int64 { return s.Rosters[len(s.Rosters)-1].From }

// keepOnly makes seats the node's only parts of the periods that begin before until. Its rosters
// then apply only from that instant on.
func (r *Rosters) keepOnly(seats Seats, until int64) {
	for i := range r.own.Rosters {
		if x := &r.own.Rosters[i]; x.From < until {
			x.Began = cmp.Or(x.Began, x.From)
			x.From = until
		}
	}
	r.own.Seats = r.bounded(seats)
	r.changed()
}

// exchangesGifts reports whether a node runs, knows gifts, and has its part in the newest roster.
func (r *Rosters) exchangesGifts(s *Statement) bool {
	x := r.newest()
	if x == nil || !x.Agreed || r.closed || r.frozen || r.declining {
		return false
	}
	return s.Revision >= revisionOfGifts && s.Division == r.own.Division && s.Horizon > 0 && x.lists(s.Node) && r.serves(s)
}

// Gift returns the seats that this node should give away, and changes nothing. It passes over the
// nodes for which a will is waiting, because their statements do not show their parts yet.
func (r *Rosters) Gift(wall int64, expectsWill func(node uint64) bool) (w Will, due bool) {
	if r.own.Revision < revisionOfSplits || !r.exchangesGifts(&r.own) {
		return w, false
	}
	heirs := slices.DeleteFunc(r.eligibleHeirs(wall, r.reachable), func(s *Statement) bool { return !r.exchangesGifts(s) })
	for i, taker := range heirs {
		given, _ := r.surplus(&r.own, taker)
		if len(given) == 0 || expectsWill(taker.Node) {
			continue
		}
		return r.giftOf(given, termsOf(slices.Concat(heirs[i:], heirs[:i], []*Statement{&r.own}))), true
	}
	return w, false
}

func (r *Rosters) giftOf(seats Seats, heirs []Heir) Will {
	w := Will{WillID: WillID{r.own.Node, giftBit | r.own.Epoch}, Seats: seats, Division: r.own.Division}
	for _, seat := range seats {
		w.Until = max(w.Until, seat.Until)
	}
	w.Heirs = append(heirs, Heir{r.own.Node, r.own.Term + 1})
	return w
}

// Give removes the seats of a result of Gift from this node. The statement, the gift and the
// reduced stocks must reach the disk together.
func (r *Rosters) Give(w *Will) {
	_, kept := r.surplus(&r.own, r.statement(w.Heirs[0].Node))
	r.keepOnly(kept, r.own.lastFrom())
}

// GiveToSecondHeir splits a will if only two nodes stay, and returns the piece for the second heir
// as a gift. If A stops with 60 tokens left, and B and C have equal parts, each gets 30. The first
// heir would otherwise have most of the budgets, and might stop before it has passed any on.
func (r *Rosters) GiveToSecondHeir(w *Will) (gift Will, due bool) {
	hasTwoHeirs := len(w.Heirs) == 3 && w.Heirs[2].Node == r.own.Node
	if !hasTwoHeirs || !r.PassesHolds(w) {
		return gift, false
	}
	first, second := w.Heirs[0], w.Heirs[1]
	s := spread{
		giver: slices.Concat(r.statement(first.Node).allSeats(), w.Seats), taker: r.statement(second.Node).allSeats(),
		movable: w.Seats, nodes: 2, maySplit: r.isNeeded(r.own.Horizon),
	}
	given, kept := s.divide()
	if len(given) == 0 {
		return gift, false
	}
	gift = r.giftOf(given, []Heir{second, first})
	r.keepOnly(slices.Concat(kept, r.own.Seats.between(w.Until, math.MaxInt64)), w.Until)
	w.Seats = r.own.Seats.between(math.MinInt64, w.Until)
	return gift, true
}

// ExpectsGift reports whether another node is about to give seats to this one.
func (r *Rosters) ExpectsGift() bool {
	return r.exchangesGifts(&r.own) && slices.ContainsFunc(r.peers, func(s Statement) bool {
		given, _ := r.surplus(&s, &r.own)
		return len(given) > 0 && r.exchangesGifts(&s)
	})
}

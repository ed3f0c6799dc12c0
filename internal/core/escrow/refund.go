package escrow

import (
	"github.com/openclaw/clawd/internal/core/rights"
)

// Any node may receive a refund, but rights return only to nodes that have spent them. Suppose
// that A has spent 10 tokens of a budget and B has spent 40, and that A receives a refund of 30. A
// takes back 10, and forwards 20 to B.
//
// The invariant is that a node never takes back more than it has spent, including what it has
// consumed before a budget became strict; see Refund. If each node added a refund to its own
// rights, two nodes that refund the same 40 tokens would create 40 new ones.
//
// A Refilling limit is a token bucket, and what a node has spent of it is the room in its bucket. A
// Periodic limit is a budget, and the node's allowance counts what it has used. A limit of
// concurrency has no refunds.

// Refundable is what a refund can return to this node.
func (s *Account) Refundable(mono int64) int64 {
	switch s.kind {
	case Refilling:
		return max(s.bucket.Room(mono), 0)
	case Periodic:
		return max(s.allowance.Used, 0)
	}
	return 0
}

// Refund gives up to n back to this node, and returns the remainder, which the caller forwards.
//
// s.before is what all nodes had consumed of a budget before it became strict. That consumption has
// spent no rights, but has reduced what the nodes divide, so its refund returns rights, too. ownUse
// is what this process has consumed of the budget and not refunded, including that time.
//
// Suppose that A has consumed 20 of a budget of 100 before it became strict, so that A and B each
// got 40. A then spends 10. A refund of 30 at A returns all 30: Used goes from 10 to −20, A has 60,
// and both together have 100 again. The bound Used + before stops further refunds there. B has the
// same s.before, but its ownUse is 0, so it cannot take the 20 back a second time.
//
// For a budget, s.roster counts the new divisions, in which all nodes take their parts of what is
// left. ownUse no longer counts after one, because each node's Used then includes its part of the
// earlier consumption; see FollowDivision.
func (s *Account) Refund(mono, n, ownUse int64) (rest int64) {
	here := s.Refundable(mono)
	if isDividedAgain := s.roster > 0; s.kind == Periodic && !isDividedAgain {
		here = max(here, min(ownUse, s.allowance.Used+s.before))
	}
	s.GiveBack(mono, min(n, here))
	return max(n-here, 0)
}

// ForwardRefund returns the transfer that brings the rest of a refund to the other nodes. It is for
// a rate, whose refill makes up for a lost message. A budget owes the rest instead; see owed.go.
func (s *Account) ForwardRefund(key string, n int64) *Transfer {
	return s.newTransfer(key, forRefund, n)
}

// Refunds are the refunds that have yet to be forwarded. Those of one bucket and one division of
// its budget add up, so there is at most one for each such pair. Divisions stay apart because a
// peer accepts only a refund of its present division.
type Refunds struct {
	order    []*Transfer
	byBucket map[refundTarget]*Transfer
}

type refundTarget struct {
	bucket string
	roster uint64
}

// Add adds a result of ForwardRefund or ForwardOwed.
func (w *Refunds) Add(g *Transfer) {
	target := refundTarget{g.Bucket, g.roster}
	if earlier := w.byBucket[target]; earlier != nil {
		earlier.Need += g.Need
		// After is the flush that stores a refund on this node. The sum waits for both flushes: if
		// a crash lost a refund here, the client would repeat it, and the peers would regain it
		// twice.
		earlier.After = earlier.After.Join(g.After)
		return
	}
	if w.byBucket == nil {
		w.byBucket = make(map[refundTarget]*Transfer)
	}
	w.byBucket[target] = g
	w.order = append(w.order, g)
}

// Take removes the oldest refund. It returns nil if none waits.
func (w *Refunds) Take() *Transfer {
	if len(w.order) == 0 {
		return nil
	}
	g := w.order[0]
	w.order[0] = nil
	w.order = w.order[1:]
	delete(w.byBucket, refundTarget{g.Bucket, g.roster})
	return g
}

// forwardRefund asks what the nodes have spent, and then divides the refund among them. It never
// repeats a message, because the receiver would take the amount back a second time.
//
// If 50 are to be forwarded, B has spent 40, and C does not answer, B gets 40, and the other 10
// return to no node. That leaves the nodes too few rights, but never too many. An outdated answer
// is safe, too, because the receiver again takes at most what it has spent; see AcceptRefund.
func (g *Transfer) forwardRefund(results []Result, ask func([]Question)) {
	// A question that asks for nothing only fills in the results: what each node has spent, or that
	// it is silent, which means that it has not answered.
	g.round(results, ask, func(*Result) (need, wish int64) { return 0, 0 })
	var list []Question
	rest := g.Need
	for i := range results {
		if a := &results[i]; !a.Silent && min(a.Spent, rest) > 0 {
			q := Question{Node: a.Node, Ask: rights.Ask{Bucket: []byte(g.Bucket), Roster: g.roster, Refund: min(a.Spent, rest)}}
			list, rest = append(list, q), rest-q.Ask.Refund
		}
	}
	ask(list)
}

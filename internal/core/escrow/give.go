package escrow

import (
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/rights"
)

// This file answers a peer that asks for rights. The invariant is that rights only move: the peer
// gains at most what this node has deducted and stored, and a node gives no more than it has.
//
// A node gives what the peer needs, as far as it has it, and at most half of the remainder for the
// peer's later calls. Two rules keep the last tokens of a limit usable.
//
// A node hands over only whole tokens of a budget, or else all that it has. Suppose that three
// nodes each held a third of the last token, and were then cut off from each other. None of them
// could admit a call, although one token is left.
//
// Of two nodes that collect tokens for a call at the same time, the one with the smaller ID goes
// first. Suppose that A and B have 5 tokens each, and each has a call that needs 10. If both gave,
// they would exchange their tokens, and both deny. So A keeps its 5, B gives its 5, and A admits
// its call. A also keeps those 10 from other nodes until the call has taken them, for at most a
// second.

// Serves reports whether this node can answer a question: its account is not closed, and belongs to
// the same division of a budget, or the same roster of places, as the peer's account.
func (s *Account) Serves(ask *rights.Ask) bool { return !s.Closed() && s.roster == ask.Roster }

// AcceptRefund answers a peer that forwards a refund. The node takes back at most what it has
// spent, and drops the remainder. It cannot recognize a repeated message, so the peer never repeats
// one; see forwardRefund.
func (s *Account) AcceptRefund(mono, n int64) rights.Answer {
	s.GiveBack(mono, min(n, s.Refundable(mono)))
	return rights.Answer{Strict: true, Left: max(s.Left(mono), 0)}
}

// Give deducts rights for another node, and returns the answer. The caller must store the account
// before it sends the answer. Of a budget or a limit of concurrency, Give rounds the need up and
// the wish down to whole units.
//
// The need is what the peer's request lacks, and the wish is what would be useful in addition. If
// this node has 100 to spare, a need of 20 and a wish of 50 get 20 + 40.
func (s *Account) Give(now crdt.Instant, self, to crdt.NodeID, ask *rights.Ask) rights.Answer {
	// A pressing peer has collected a part of its call's tokens, has no room to keep them, and
	// would lose them unless it gets the remainder. It is served even if this node would go first.
	// Any other peer then gets nothing, and only learns what this node has left and has spent.
	if !ask.Pressing && s.collectsBefore(self, to, now.Mono) {
		return rights.Answer{Strict: true, Left: s.spare(now.Mono), Spent: s.Refundable(now.Mono)}
	}
	a := rights.Answer{Strict: true}
	spare := s.spare(now.Mono)
	need := max(min(ask.Need, spare), 0)
	if left := s.Left(now.Mono); s.kind == Refilling {
		// bucket.Give deducts the need, and of the wish at most half of what the bucket then has.
		a.Given = s.bucket.Give(now.Mono, need, min(ask.Wish, spare-need))
	} else {
		// s.unit is the smallest amount that is worth giving, usually one token. The rounded need
		// can exceed spare by less than a unit, and the wish can then be negative. allowance.Give
		// counts such a wish as 0, and never gives more than the node has left. So a need of 2.3
		// gets 3 from a node that has 10, and 2.5 from a node that has 2.5.
		//
		// Total is all that this node has ever given to that peer. The peer books the greatest
		// Total that it has seen, so a lost or repeated answer neither loses nor doubles rights.
		need = (need + s.unit - 1) / s.unit * s.unit
		wish := min(ask.Wish, (spare-need)/2) / s.unit * s.unit
		a.Total = s.allowance.Give(s.part, uint64(to), need, wish)
		a.Given = left - s.Left(now.Mono)
	}
	a.Left, a.Spent = s.spare(now.Mono), s.Refundable(now.Mono)
	return a
}

// spare is what this node can give to other nodes: its rights without those that it keeps for its
// own waiting calls.
func (s *Account) spare(mono int64) int64 { return max(s.Left(mono)-s.kept.at(mono), 0) }

// collectsBefore reports whether this node collects the fractions of a call, and goes before
// another node. Without an order, two nodes would exchange their fractions, and both deny.
// collecting counts the open transfers that fetch a whole call, and lastCall is the amount of the
// last one.
func (s *Account) collectsBefore(self, other crdt.NodeID, mono int64) bool {
	return s.collecting > 0 && self < other && s.spare(mono) < s.lastCall
}

// keepFor bounds how long rights stay reserved for a call, whose client may have gone.
const keepFor = int64(time.Second)

// keptRights are rights that have arrived for calls that wait at this node.
type keptRights struct {
	amount int64
	until  int64 // mono ns
}

func (k *keptRights) at(mono int64) int64 {
	if mono >= k.until {
		return 0
	}
	return k.amount
}

func (k *keptRights) add(mono, n int64) {
	k.amount = k.at(mono) + n
	k.until = mono + keepFor
}

// SpendKept notes that a call has used n of the rights that were kept for waiting calls.
func (s *Account) SpendKept(n int64) { s.kept.amount = max(s.kept.amount-n, 0) }

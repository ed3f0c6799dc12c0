package bucket

import (
	"time"

	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/ratelimit"
)

// Under a strict limit that holds few calls, the tokens of one call must not be scattered over the
// nodes. Suppose that calls cost 10 tokens, and A, B and C have 4 each. One call fits the limit,
// but no node can admit it. If each node asked ahead whenever it ran low, the tokens would only
// move back and forth.
//
// So under such a limit, a node asks only for a call that waits, takes the whole call from as few
// nodes as possible, and keeps what arrives for that call. A limit holds few calls if it has at
// most eight for each node: on three nodes, that applies to calls of 10 under a limit of 240.
//
// The Capacity of an escrow.Account is this node's part, while c.limit().Capacity is the size of
// the whole limit. Each node decides an eventual limit with an ordinary token bucket of the whole
// size, c.bucket. The rows of other nodes arrive with a delay.

// fewCallsPerNode is the size of a node's part, in calls, up to which calls move as a whole.
const fewCallsPerNode = 8

// slowRefill marks a limit as slow: it takes longer than this to refill one call.
const slowRefill = time.Second

// movesWholeCalls reports whether a limit of a size holds only a few calls of an amount, or has
// only a few left and refills slowly. It is false for a limit of concurrency, and on a single node.
//
// The result chooses how this node asks for rights. A call needs the rights in either case, so a
// wrong result cannot exceed the limit.
func (c *cell) movesWholeCalls(s *escrow.Account, mono, amount, size int64) bool {
	nodes := int64(s.Shares().Nodes())
	if s.Kind() == escrow.Concurrent || nodes < 2 {
		return false
	}
	// If the peers are far away, and the whole limit refills more than a call in two round trips,
	// waiting for a transfer takes longer than the refill. The exception needs a part that holds at
	// least two calls.
	if s.OutrunsTransfers(amount) && 2*amount <= s.Capacity() {
		return false // each call would wait for another region, so the node asks ahead instead
	}
	// A slow limit is judged by what it has left. On three nodes, calls of 10 are small for a limit
	// of 1,000, because 1,000 / 24 is 41. They move as a whole once only 240 are left.
	if s.Kind() == escrow.Refilling && c.limit().TimeFor(amount) > slowRefill {
		size = c.wholeLeft(s, mono)
	}
	return amount >= size/(fewCallsPerNode*nodes)
}

// The rights decide a strict refilling limit, so c.bucket is free for another purpose. It follows
// the consumption of all nodes, and so estimates what the whole limit has left. Its level is minus
// the used amount, so the zero value is a full limit. The estimate appears in answers, and guides
// the questions to other nodes. It never admits a call.
//
// c.present says which purpose the bucket has:
//
//   - While the limit is eventual, present is set, and the bucket has the level that decides calls.
//   - When the limit becomes strict, binder.newStrict opens the account. It clears present, and
//     turns the level into the first estimate. So present is never set while the limit is strict
//     and has an account.
//   - When the limit becomes eventual again, binder.rebindLocked replaces the estimate by an
//     ordinary bucket, and sets present.

// usedLimit is the limit under which the bucket keeps the estimate. It refills at the rate of the
// whole limit. Its Capacity is 0, and Floor is the greatest debt, so its level stays between minus
// the whole capacity and 0. Under a limit of 300, the level −120 means that 180 are left.
func (c *cell) usedLimit() ratelimit.Limit {
	l := c.limit()
	return ratelimit.Limit{Floor: l.Capacity, RateNum: l.RateNum, RateDen: l.RateDen}
}

// noteStrictUse follows consumption of any node, or a refund if diff is negative.
//
// It does nothing while present is set, because newStrict still needs the level of the eventual
// limit.
func (c *cell) noteStrictUse(mono, diff int64) {
	if c.strictKind() != escrow.Refilling || c.present {
		return
	}
	l := c.usedLimit()
	if diff >= 0 {
		c.bucket.Charge(mono, &l, nil, diff)
	} else {
		c.bucket.Refund(mono, &l, nil, -diff)
	}
}

// setWholeLeft replaces the estimate of what the whole limit has left: it begins with a full limit,
// and charges the difference. The limit must be strict, and present must be clear.
func (c *cell) setWholeLeft(mono, left int64) {
	c.bucket = ratelimit.Bucket{}
	c.noteStrictUse(mono, max(c.limit().Capacity-left, 0))
}

// wholeLeft returns what all nodes have left of a refilling limit, as far as their rows tell. The
// result is at least what this node has left, and at most that plus the parts of all other nodes.
// It is therefore exact on a single node. If this node has 50 left of its part of 100, under a
// limit of 300, the result is between 50 and 250.
func (c *cell) wholeLeft(s *escrow.Account, mono int64) int64 {
	l := c.usedLimit()
	size := c.limit().Capacity
	here := s.Left(mono)
	byRows := size + c.bucket.Level(mono, &l, nil)
	return min(max(byRows, here), here+size-s.Capacity())
}

// fitsElsewhere reports whether the rows say that the nodes together have the rights for a call
// that this node lacks. call is the amount of a call that moves as a whole, and otherwise 0.
//
// A node pauses its questions after the others have had too little. If the result is true, the
// caller ends that pause. If the call has used all its tries, the caller instead corrects the
// estimate by what the nodes have answered. The result is false if a node has not answered the last
// question, because the tokens may be on that node.
func (c *cell) fitsElsewhere(s *escrow.Account, mono, call int64) bool {
	return call > 0 && s.Kind() == escrow.Refilling && !s.Unanswered() && c.wholeLeft(s, mono) >= call
}

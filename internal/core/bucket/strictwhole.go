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

// fewCallsPerNode is the size of a node's part, in calls, up to which calls move as a whole.
const fewCallsPerNode = 8

// slowRefill is the time for the refill of one call from which the last calls of a limit matter.
const slowRefill = time.Second

// movesWholeCalls reports whether a limit of a size holds only a few calls of an amount, or has
// only a few left and refills slowly.
func (c *cell) movesWholeCalls(s *escrow.Account, mono, amount, size int64) bool {
	nodes := int64(s.Shares().Nodes())
	if s.Kind() == escrow.Concurrent || nodes < 2 {
		return false
	}
	// The limit refills a call sooner than a far peer can send it, and this node's part holds two
	// calls.
	if s.OutrunsTransfers(amount) && 2*amount <= s.Capacity() {
		return false // each call would wait for another region, so the node asks ahead instead
	}
	if s.Kind() == escrow.Refilling && c.limit().TimeFor(amount) > slowRefill {
		size = c.wholeLeft(s, mono)
	}
	return amount >= size/(fewCallsPerNode*nodes)
}

// The rights decide a strict refilling limit, so the ordinary bucket of its cell is free for
// another purpose. It follows the consumption of all nodes, so that answers can state what the
// whole limit has left. Its level is minus the used amount, so the zero value is a full limit.

// usedLimit is the limit of such a bucket.
func (c *cell) usedLimit() ratelimit.Limit {
	l := c.limit()
	return ratelimit.Limit{Floor: l.Capacity, RateNum: l.RateNum, RateDen: l.RateDen}
}

// noteStrictUse follows consumption of any node, or a refund if diff is negative.
//
// It leaves the bucket alone while that still has the level of an eventual limit (present).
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

// setWholeLeft replaces what is known of the whole limit.
func (c *cell) setWholeLeft(mono, left int64) {
	c.bucket = ratelimit.Bucket{}
	c.noteStrictUse(mono, max(c.limit().Capacity-left, 0))
}

// wholeLeft returns what all nodes have left of a refilling limit, as far as their rows tell. The
// rights of this node bound the result, which is therefore exact on a single node.
func (c *cell) wholeLeft(s *escrow.Account, mono int64) int64 {
	l := c.usedLimit()
	size := c.limit().Capacity
	here := s.Left(mono)
	byRows := size + c.bucket.Level(mono, &l, nil)
	return min(max(byRows, here), here+size-s.Capacity())
}

// fitsElsewhere reports whether the rows say that the other nodes have the rights for a call,
// although their last answers did not bring them.
func (c *cell) fitsElsewhere(s *escrow.Account, mono, call int64) bool {
	return call > 0 && s.Kind() == escrow.Refilling && !s.Unanswered() && c.wholeLeft(s, mono) >= call
}

package bucket

import (
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// A limit that holds few calls cannot afford fractions of a call on several nodes, or rights that
// move back and forth. For such a limit, a node asks only for a call that waits, takes the whole
// call from as few nodes as possible, and keeps what arrives for that call.

// fewCallsPerNode is the size of a node's part, in calls, up to which calls move as a whole.
const fewCallsPerNode = 8

// keepFor bounds how long rights stay reserved for a call, whose client may have gone.
const keepFor = int64(time.Second)

// slowRefill is the time for the refill of one call from which the last calls of a limit matter.
const slowRefill = time.Second

// movesWholeCalls reports whether a limit of a size holds only a few calls of an amount, or has only
// a few left and refills slowly.
func (c *cell) movesWholeCalls(s *strictCell, mono, amount, size int64) bool {
	nodes := int64(s.shares.Nodes())
	if s.kind == concurrent || nodes < 2 {
		return false
	}
	if s.kind == refilling && c.limit().TimeFor(amount) > slowRefill {
		size = c.wholeLeft(s, mono)
	}
	return amount >= size/(fewCallsPerNode*nodes)
}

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

func (k *keptRights) spend(n int64) { k.amount = max(k.amount-n, 0) }

// spare is what this node can give to other nodes.
func (s *strictCell) spare(mono int64) int64 { return max(s.left(mono)-s.kept.at(mono), 0) }

// collectsBefore reports whether this node collects the fractions of a call, and goes before
// another node. Without an order, two nodes would exchange their fractions, and both deny.
func (s *strictCell) collectsBefore(self, other crdt.NodeID, mono int64) bool {
	return s.collecting > 0 && self < other && s.spare(mono) < s.lastCall
}

// The bucket of a strict refilling limit decides nothing. It follows the consumption of all nodes,
// so that answers can state what the whole limit has left. Its level is minus the used amount, so
// the zero value is a full limit.

// usedLimit is the limit of such a bucket.
func (c *cell) usedLimit() ratelimit.Limit {
	l := c.limit()
	return ratelimit.Limit{Floor: l.Capacity, RateNum: l.RateNum, RateDen: l.RateDen}
}

// noteStrictUse follows consumption of any node, or a refund if diff is negative.
func (c *cell) noteStrictUse(mono, diff int64) {
	if kind, _ := kindOf(c); kind != refilling || c.present {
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
func (c *cell) wholeLeft(s *strictCell, mono int64) int64 {
	l := c.usedLimit()
	size := c.limit().Capacity
	here := s.bucket.Left(mono)
	byRows := size + c.bucket.Level(mono, &l, nil)
	return min(max(byRows, here), here+size-s.bucket.Capacity())
}

// fitsElsewhere reports whether the rows say that the other nodes have the rights for a call,
// although their last answers did not bring them.
func (c *cell) fitsElsewhere(s *strictCell, mono, call int64) bool {
	return call > 0 && s.kind == refilling && !s.unanswered() && c.wholeLeft(s, mono) >= call
}

package bucket

import (
	"github.com/openclaw/clawd/crdt"
)

// This file applies refunds to strict limits. Under a strict limit, a node admits calls only with
// its rights. The rows only record what has happened.
//
// Any node may book a refund in its rows, but rights return only to nodes that have spent them. The
// invariant is that a refund of n returns at most n in total, and that no node takes back more than
// it has spent. Suppose that only B has spent tokens of a budget, namely 40, and that A and C each
// receive a refund of those 40. Both forward it to B. B takes back the first, then has spent
// nothing, and drops the second. If A and C had added it to their own rights, they would have
// created 40 tokens.

// refundRights gives n back to the rights of this node, as far as this node has spent them, and
// forwards the remainder to the other nodes.
func (t *Table) refundRights(now crdt.Instant, c *cell, n int64) {
	if c.policy == nil || !c.policy.Strict {
		return
	}
	s := t.binder.strictOf(c, now)
	// Refund takes back at most what the account has spent, and returns the remainder. Of a rate,
	// that is the room in this node's bucket. If A has spent 10 and n is 30, A regains 10, and rest
	// is 20.
	//
	// ownNet is what this process has consumed and not refunded, according to its row. With it,
	// Refund also returns what this process consumed before a budget became strict, because that
	// has reduced the parts of the nodes. The row is this node's alone, so no other node claims the
	// same amount.
	rest := s.Refund(now.Mono, n, c.ownNet())
	// Requests is the queue of messages to the peers. Without a peer, or while that queue is not
	// enabled, the remainder returns to no node's rights.
	if rest == 0 || len(t.View().Peers) == 0 || !t.Requests.Enabled() {
		return
	}
	// The message first asks what each peer has spent, and then divides rest among them: of 20, a
	// peer that has spent 15 gets 15, and the next one at most 5. It is never repeated, so a lost
	// message leaves too few rights, and never too many.
	g := s.ForwardRefund(c.key(), rest)
	// The refund must be on this node's disk before the peers hear of it. If a crash lost the
	// refund here, the client would send it again, and the peers would regain the rights twice.
	g.After = t.node.RequestFlush()
	t.Requests.StartRefund(g)
}

// correctRights adds diff to what was spent of a strict limit, for a change that may reverse what
// another node has admitted. This node pays a positive diff from its own rights, into debt if
// necessary. A negative diff is a refund, and returns to the nodes that have spent the rights. If
// no policy is strict, SpendRights does nothing.
func (t *Table) correctRights(now crdt.Instant, key string, diff int64) error {
	if diff >= 0 || !t.Policies().Strict {
		return t.SpendRights(now, key, diff)
	}
	return t.editor.edit(now, crdt.KindBucket, key, lookup{}, func(sh *shard, c *cell) bool {
		t.editor.bindIfDueLocked(sh, c, now)
		t.refundRights(now, c, -diff)
		// true makes the next flush store the changed rights.
		return c.policy.Strict
	})
}
